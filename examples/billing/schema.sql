-- Each deployment runs this script again, so keep it idempotent. Amounts are in cents.

-- What each customer owes. Only the messages of the customer's FIFO group may change a row.
CREATE TABLE IF NOT EXISTS account (
    tenant text NOT NULL,
    customer text NOT NULL,
    balance bigint NOT NULL,
    PRIMARY KEY (tenant, customer)
);

-- Every attempt to charge a card.
CREATE TABLE IF NOT EXISTS charge (
    tenant text NOT NULL,
    id text NOT NULL,
    customer text NOT NULL,
    amount bigint NOT NULL,
    -- The provider's answer, which the handler adds before the row commits.
    provider_id text,
    paid boolean,
    PRIMARY KEY (tenant, id)
);
