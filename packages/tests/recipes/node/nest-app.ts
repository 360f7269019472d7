// An application that knows nothing of the inbox.

import { Injectable, Module } from '@nestjs/common';
import { InjectRepository, TypeOrmModule } from '@nestjs/typeorm';
import { databaseConfig } from 'lambda-inbox/connect';
import { Column, Entity, PrimaryColumn, type Repository } from 'typeorm';

@Entity('account')
class Account {
  @PrimaryColumn('int') id!: number;
  @Column('int') balance!: number;
}

@Entity('payment')
class Payment {
  @PrimaryColumn('text') id!: string;
  @Column('int') account!: number;
}

@Injectable()
export class PaymentsService {
  constructor(
    @InjectRepository(Account) private readonly accounts: Repository<Account>,
    @InjectRepository(Payment) private readonly payments: Repository<Payment>,
  ) {}

  async pay(payment: Payment) {
    await this.accounts.increment({ id: payment.account }, 'balance', 1);
    // `save` begins and commits a transaction.
    await this.payments.save(payment);
  }
}

@Module({
  imports: [
    TypeOrmModule.forRoot({ type: 'postgres', extra: databaseConfig(), autoLoadEntities: true }),
    TypeOrmModule.forFeature([Account, Payment]),
  ],
  providers: [PaymentsService],
})
export class AppModule {}
