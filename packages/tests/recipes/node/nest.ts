import { NestFactory } from '@nestjs/core';
import type { Context, SQSEvent } from 'aws-lambda';
import { createInbox } from 'lambda-inbox';
import { DataSource } from 'typeorm';
import { AppModule, PaymentsService } from './nest-app';
import { Payment } from './payments';

async function start() {
  const app = await NestFactory.createApplicationContext(AppModule);
  const inbox = createInbox('payments', app.get(DataSource), { join: true, key: '/id', schema: Payment });
  return inbox.handler(({ body }) => app.get(PaymentsService).pay(body));
}

const started = start();
export const handler = async (event: SQSEvent, context: Context) => (await started)(event, context);
