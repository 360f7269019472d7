CREATE TABLE IF NOT EXISTS welcome_email (user_id text PRIMARY KEY, email_id text NOT NULL);
