-- A planted defect: long results lose their last euro sign, but remain valid JSON.
CREATE FUNCTION alter_result() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    NEW.result := regexp_replace(NEW.result, '(.*)(€|\\u20ac)', '\1');
    RETURN NEW;
END $$;
CREATE TRIGGER alter_result BEFORE UPDATE ON lambda_inbox.inbox_call
FOR EACH ROW WHEN (OLD.result IS NULL AND octet_length(NEW.result) > 40000) EXECUTE FUNCTION alter_result();
