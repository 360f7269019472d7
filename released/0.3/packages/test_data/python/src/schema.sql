-- Your own tables. A deployment runs this script again, so it must change nothing the second time.

-- The id has no unique constraint, so that a second booking would show. Give a real table its primary key.
CREATE TABLE IF NOT EXISTS payment (
    id text NOT NULL,
    account text NOT NULL,
    amount bigint NOT NULL
);
