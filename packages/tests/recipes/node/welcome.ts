// Sends each user one welcome email through SES.

import { SendEmailCommand, SESv2Client, type SESv2ServiceException } from '@aws-sdk/client-sesv2';
import { createInbox, NotDone } from 'lambda-inbox';
import { z } from 'zod';
import { pool } from './payments';

const User = z.object({ id: z.string(), email: z.string() });
const inbox = createInbox('emails', pool, { schema: User, strict: true });

function welcomeEmail(user: z.infer<typeof User>): SendEmailCommand {
  return new SendEmailCommand({
    FromEmailAddress: process.env.SENDER,
    Destination: { ToAddresses: [user.email] },
    Content: { Simple: { Subject: { Data: 'Welcome' }, Body: { Text: { Data: 'Thank you for signing up.' } } } },
  });
}

function is4xx(error: unknown): boolean {
  const status = (error as Partial<SESv2ServiceException>).$metadata?.httpStatusCode ?? 0;
  return status >= 400 && status < 500;
}

const ses = new SESv2Client({ maxAttempts: 1 });

export const handler = inbox.handler(async ({ body: user }) => {
  await inbox.once('welcome', user.id, async () => {
    try {
      return (await ses.send(welcomeEmail(user), { abortSignal: AbortSignal.timeout(10_000) })).MessageId;
    } catch (error) {
      throw is4xx(error) ? new NotDone('SES refused', { cause: error }) : error;
    }
  });
});
