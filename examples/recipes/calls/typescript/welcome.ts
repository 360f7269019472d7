import { SendEmailCommand, SESv2Client, type SESv2ServiceException } from '@aws-sdk/client-sesv2';
import { createInbox, NotDone } from 'lambda-inbox';
import { databaseConfig } from 'lambda-inbox/connect';
import { Pool } from 'pg';
import { z } from 'zod';

const User = z.object({ id: z.string(), email: z.string() });
const inbox = createInbox('emails', new Pool(databaseConfig()), { schema: User, key: '/id' });
const agent = { keepAlive: false };
const ses = new SESv2Client({ maxAttempts: 1, requestHandler: { connectionTimeout: 2000, httpAgent: agent, httpsAgent: agent } });

export const handler = inbox.handler(async ({ body: user }, tx) => {
  const email = new SendEmailCommand({
    FromEmailAddress: process.env.SENDER,
    Destination: { ToAddresses: [user.email] },
    Content: { Simple: { Subject: { Data: 'Welcome' }, Body: { Text: { Data: 'Thank you for signing up.' } } } },
  });
  const emailId = await inbox.once('welcome', { to: user.email }, async () => {
    const sent = await ses.send(email, { abortSignal: AbortSignal.timeout(7000) }).catch((error) => {
      throw wasNotSent(error) ? new NotDone('SES refused or is unreachable', { cause: error }) : error;
    });
    return sent.MessageId;
  });
  await tx.query('INSERT INTO welcome_email VALUES ($1, $2)', [user.id, emailId]);
});

function wasNotSent(error: NodeJS.ErrnoException & Partial<SESv2ServiceException>): boolean {
  if (error instanceof AggregateError) return error.errors.every(wasNotSent);
  const status = error.$metadata?.httpStatusCode;
  if (status) return status >= 400 && status < 500;
  // Only its text identifies a connection timeout, because the SDK also names a reset `TimeoutError`.
  return error.syscall === 'connect' || error.syscall === 'getaddrinfo' || /establish(ing)? a connection/.test(error.message);
}
