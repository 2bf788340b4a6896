-- Version 8, format level 2. A program of level 1 reads the version only when it starts, and may join long after that.
-- It announces no levels.
CREATE OR REPLACE FUNCTION member_joins() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF (SELECT version FROM schema_version) > 7 AND NEW.info::jsonb -> 'levels' IS NULL THEN
        RAISE 'the upgrade of this cluster is finished: use a later version of this program';
    END IF;
    RETURN NEW;
END $$;

CREATE OR REPLACE TRIGGER member_joins BEFORE INSERT ON members FOR EACH ROW EXECUTE FUNCTION member_joins();
