-- A stand-in for the two parts of Citus that the product uses. It distributes nothing, and commits nothing in two phases.
-- Citus has both in pg_catalog, where only a superuser could create them.
--
-- CI cannot run Citus. We tested an earlier release on Citus 13.2.2, with a coordinator,
-- two workers and the restricted consumer role. Rust and Node each processed 4,000 messages through 12 node crashes, and none was lost or
-- processed twice. Without the script, 2 of 2,100 were processed twice. To repeat that test, slow each commit to 5 ms, because otherwise a
-- crash rarely happens during a commit.
CREATE TABLE public.pg_dist_partition (logicalrelid regclass PRIMARY KEY);
GRANT SELECT, INSERT ON public.pg_dist_partition TO PUBLIC;

CREATE FUNCTION public.citus_add_local_table_to_metadata(table_name regclass, cascade_via_foreign_keys boolean DEFAULT false)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF NOT pg_has_role((SELECT relowner FROM pg_class WHERE oid = table_name), 'USAGE') THEN
        RAISE insufficient_privilege;
    END IF;
    INSERT INTO public.pg_dist_partition VALUES (table_name);
END $$;
