-- A secret that alternates users names USER and USER_clone in turn. The clone is a member of USER, so both can use only
-- what USER owns. A clone therefore gives USER what it owns, and migrates as USER.
DECLARE
    pair record;
    owned regnamespace;
BEGIN
    SELECT roleid::regrole AS first, member::regrole AS clone, rolname AS first_name INTO pair
    FROM pg_auth_members JOIN pg_roles ON pg_roles.oid = roleid
    WHERE pg_get_userbyid(member) = rolname || '_clone' AND current_user IN (rolname, rolname || '_clone') AND rolcanlogin;
    IF pair.first_name <> current_user THEN
        -- Schemas go first, because the new owner of a function needs CREATE on its schema.
        FOR owned IN SELECT oid FROM pg_namespace WHERE nspowner = pair.clone LOOP
            EXECUTE format('ALTER SCHEMA %s OWNER TO %s', owned, pair.first);
        END LOOP;
        IF EXISTS (
            SELECT FROM pg_shdepend JOIN pg_database AS d ON d.oid = dbid
            WHERE datname = current_database() AND refobjid = pair.clone AND deptype = 'o'
        ) THEN
            EXECUTE format('REASSIGN OWNED BY %s TO %s', pair.clone, pair.first);
        END IF;
        PERFORM set_config('role', pair.first_name, true);
    ELSIF NOT pg_has_role(pair.clone, 'USAGE') AND EXISTS (
        SELECT FROM pg_class WHERE relnamespace = our_schema AND relname = 'inbox' AND relowner = pair.clone
    ) THEN
        RAISE 'the tables belong to %: rotate the secret once more and deploy again, or migrate once as that user, whose '
            'password is in the secret''s version AWSPREVIOUS', pair.clone;
    END IF;
EXCEPTION WHEN insufficient_privilege THEN
    RAISE WARNING '% cannot give its objects to % (%), so the next rotation may stop the consumer', pair.clone, pair.first, SQLERRM;
END;
