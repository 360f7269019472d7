-- Nothing here is unique, so a message that runs twice leaves two entries.
CREATE TABLE entry (
    position bigint GENERATED ALWAYS AS IDENTITY,
    service  text   NOT NULL,
    number   bigint NOT NULL,
    account  bigint NOT NULL,
    amount   bigint NOT NULL,
    key      text   COLLATE "C" NOT NULL,
    writer   text   NOT NULL,
    -- What the handler's calls returned, as a JSON object with their names as keys.
    answers  text
);
CREATE INDEX ON entry (number);

CREATE TABLE account (service text, id bigint, balance bigint NOT NULL, PRIMARY KEY (service, id));

-- Behind a FIFO queue, the balance depends on the order of the entries.
CREATE FUNCTION book() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO account VALUES (NEW.service, NEW.account, NEW.amount)
    ON CONFLICT (service, id) DO UPDATE
    SET balance = (account.balance * CASE WHEN NEW.service LIKE '%.fifo' THEN 31 ELSE 1 END + NEW.amount) % 1000000007;
    RETURN NULL;
END $$;
CREATE TRIGGER book AFTER INSERT ON entry FOR EACH ROW EXECUTE FUNCTION book();
