-- A payment of nothing always fails, in each kind of handler, until a person drops this constraint.
ALTER TABLE entry ADD CONSTRAINT poison CHECK (amount <> 0);

-- The body that the producer sent, from a row of the parked records.
CREATE FUNCTION body_of(record bytea) RETURNS text LANGUAGE sql AS $$
    SELECT CASE WHEN item ->> 'source' LIKE 'dynamodb:%' THEN data::jsonb #>> '{dynamodb,NewImage,body,S}' ELSE data END
    FROM (SELECT convert_from(record, 'UTF8')::jsonb) AS i (item), convert_from(decode(item ->> 'data', 'base64'), 'UTF8') AS data
$$;

-- The inbox deletes a parked record's row if it commits after all. The verdict must still know that it was parked.
CREATE TABLE was_parked (consumer text NOT NULL, record bytea NOT NULL, reason text NOT NULL, failures integer NOT NULL);
CREATE FUNCTION remember() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO public.was_parked VALUES (NEW.consumer, NEW.record, NEW.reason, NEW.failures);
    RETURN NULL;
END $$;
CREATE TRIGGER remember AFTER INSERT OR UPDATE ON lambda_inbox.inbox_parked
FOR EACH ROW WHEN (NEW.status = 'parked') EXECUTE FUNCTION remember();
