-- Finds the line of an error for which Postgres gives no position. It runs the user's script again, one statement at a
-- time, until one fails with the same message. The caller fills in script and message as hex, and the SQLSTATE.
-- Then it reads the setting inbox.line, and rolls back.
BEGIN;
SET LOCAL statement_timeout = '3s';
DO $$
DECLARE
    message text := convert_from(decode('{message}', 'hex'), 'UTF8');
    script text := convert_from(decode('{script}0a', 'hex'), 'UTF8');
    done text := '';
    statement text := '';
    piece text;
BEGIN
    -- Only an error of the data or the schema comes again. After a timeout we would run statements that the script never reached.
    -- And no rollback takes back what these functions do.
    IF '{sqlstate}' !~ '^(0A|22|23|2B|3F|42|P0)' OR script ~* 'setval|dblink|aws_lambda|aws_s3' THEN
        RETURN;
    END IF;
    FOREACH piece IN ARRAY string_to_array(script, ';') LOOP
        statement := statement || piece || ';';
        BEGIN
            SET LOCAL lock_timeout = '100ms';
            -- If the semicolon ends no statement, this is a syntax error. The suffix makes it one in a line comment too.
            EXECUTE statement || E'/*\n*/';
        EXCEPTION WHEN OTHERS OR assert_failure THEN
            IF starts_with(SQLERRM, message) THEN
                done := done || substring(statement FROM '^(?:\s|--[^\n]*|/\*(?:[^*]|\*+[^*/])*\*+/)*');
                PERFORM set_config('inbox.line', (1 + length(done) - length(replace(done, E'\n', '')))::text, true);
                RETURN;
            END IF;
            CONTINUE WHEN SQLSTATE = '42601';
            -- We pass over the script's own BEGIN and COMMIT, which EXECUTE does not support.
            EXIT WHEN SQLSTATE <> '0A000';
        END;
        done := done || statement;
        statement := '';
    END LOOP;
END $$;
