import { createInbox } from 'lambda-inbox';
import { databaseConfig } from 'lambda-inbox/connect';
import { Pool } from 'pg';
import { z } from 'zod';
import { post } from './provider';

const Loan = z.object({ id: z.string(), company: z.string() });
const Report = z.object({ score: z.int() });
const inbox = createInbox('loans', new Pool(databaseConfig()), { schema: Loan, key: '/id' });

export const handler = inbox.handler(async ({ body: loan }, tx) => {
  const request = { reference: loan.id, company: loan.company };
  const answer = await inbox.once('report', request, () => post('/reports', request));
  const report = Report.parse(answer);
  await tx.query('INSERT INTO credit_report VALUES ($1, $2)', [loan.id, report.score]);
});
