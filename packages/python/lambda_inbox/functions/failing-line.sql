-- Finds the line of an error for which Postgres gives no position. It runs the user's script again, one statement at a
-- time, until one fails with the same message. Nothing in here can commit. The caller fills in script and message as hex,
-- reads the setting inbox.line, and rolls back.
BEGIN;
SET LOCAL statement_timeout = '3s';
DO $$
DECLARE
    message text := convert_from(decode('{message}', 'hex'), 'UTF8');
    done text := '';
    statement text := '';
    piece text;
BEGIN
    FOREACH piece IN ARRAY string_to_array(convert_from(decode('{script}0a', 'hex'), 'UTF8'), ';') LOOP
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
