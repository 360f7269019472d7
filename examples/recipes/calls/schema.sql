CREATE TABLE IF NOT EXISTS charge (attempt_id text PRIMARY KEY, order_id text NOT NULL, charge_id text NOT NULL, status text NOT NULL);
CREATE TABLE IF NOT EXISTS credit_report (loan_id text PRIMARY KEY, score int NOT NULL);
CREATE TABLE IF NOT EXISTS sent_notice (id text PRIMARY KEY);
