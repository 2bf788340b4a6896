-- Version 6. Marks, the index of owners: `marks/mod.rs` has their kinds and places. Triggers derive them from the rows, at
-- the end of the statement that changes those. Only the marks of skeletons come from the program. Accounts by address
-- need no marks of their own, because the primary key has those by domain in that order.
CREATE TABLE marks (
    kind bytea NOT NULL,
    owner bytea NOT NULL,
    place bytea NOT NULL,
    PRIMARY KEY (kind, owner)
);
-- One expression and not three columns, so that no plan uses this index to find the mark of one owner.
CREATE INDEX marks_in_order ON marks ((kind || place || owner));

-- True if the marks know an entry of the log. A further entry then changes none of them.
ALTER TABLE owners ADD COLUMN has_oldest boolean NOT NULL DEFAULT false;

-- Has a row while the owners after this one lack their marks. The program builds them in portions, before it serves.
CREATE TABLE unmarked (after bytea NOT NULL, done bigint NOT NULL);
INSERT INTO unmarked SELECT '', 0 WHERE EXISTS (SELECT 1 FROM owners);

CREATE FUNCTION domain_place(name bytea) RETURNS bytea LANGUAGE sql IMMUTABLE
    AS $$ SELECT substring(name FROM greatest(position('@'::bytea IN name), 1) + 1) || '\x00'::bytea $$;

-- A number in a value of JSON. A pattern reads it, because a cast would fail the whole batch for a damaged value.
CREATE FUNCTION number_in(value bytea, field text) RETURNS bigint LANGUAGE sql IMMUTABLE
    AS $$ SELECT substring(encode(value, 'escape') FROM '[{,]"' || field || '":([0-9]{1,18})[,}]')::bigint $$;

-- Sets or moves a mark. Without a place, removes it.
CREATE FUNCTION set_mark(of_kind bytea, whose bytea, at_place bytea) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF at_place IS NULL THEN
        DELETE FROM marks WHERE kind = of_kind AND owner = whose;
    ELSE
        INSERT INTO marks AS m (kind, owner, place) VALUES (of_kind, whose, at_place)
        ON CONFLICT (kind, owner) DO UPDATE SET place = excluded.place WHERE m.place <> excluded.place;
    END IF;
END $$;

-- The marks that depend on the log: `s`, `e` and `x`.
CREATE FUNCTION mark_log(whose bytea) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    known record;
    oldest_day integer;
BEGIN
    SELECT o.name, o.slot, o.has_oldest,
        (
            SELECT l.id FROM log_of(whose) l WHERE l.id >= coalesce((
                SELECT number_in(r.value, 'before') FROM records r
                WHERE r.owner = whose AND r.collection = 'log' AND r.key = 'checked'
            ), 0) ORDER BY l.id LIMIT 1
        ) AS oldest,
        NOT EXISTS (SELECT 1 FROM records r WHERE r.owner = whose AND r.collection = 'log' AND r.key = 'quiet')
            AND (SELECT l.id FROM log_of(whose) l ORDER BY l.id LIMIT 1) IS NOT NULL AS is_sending
    INTO known FROM owners o WHERE o.owner = whose;
    IF known.has_oldest <> (known.oldest IS NOT NULL) THEN
        UPDATE owners SET has_oldest = NOT known.has_oldest WHERE owner = whose;
    END IF;
    PERFORM set_mark('s', whose, CASE WHEN known.is_sending THEN int2send(known.slot::smallint) END);
    -- An id is 1,024 times its millisecond.
    oldest_day := (known.oldest >> 10) / 86400000;
    IF substring(whose FOR 1) IN ('u', 'r') THEN
        PERFORM set_mark('e', whose, domain_place(known.name) || int4send(oldest_day));
    END IF;
    IF substring(whose FOR 1) = 'r' THEN
        PERFORM set_mark('x', whose, (
            SELECT int4send(oldest_day + least(days, 1000000000)::integer)
            FROM records r, number_in(r.value, 'archive_days') AS days
            WHERE r.owner = whose AND r.collection = 'room' AND r.key = 'config' AND days > 0
        ));
    END IF;
END $$;

-- The mark that depends on whether a collection has records: `o`, `p`, `r` or `d`.
CREATE FUNCTION mark_records(whose bytea, of_collection bytea) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    at_place bytea;
BEGIN
    SELECT CASE of_collection WHEN 'account' THEN domain_place(o.name) ELSE int2send(o.slot::smallint) END
    INTO at_place FROM owners o
    WHERE o.owner = whose AND EXISTS (SELECT 1 FROM records r WHERE r.owner = whose AND r.collection = of_collection);
    PERFORM set_mark(
        CASE of_collection WHEN 'online' THEN 'o' WHEN 'occupants' THEN 'p' WHEN 'resting' THEN 'r' ELSE 'd'::bytea END,
        whose, at_place
    );
    IF of_collection = 'account' AND at_place IS NULL THEN
        PERFORM set_mark('k', whose, NULL), mark_log(whose);
    END IF;
END $$;

-- All marks of an owner that has none yet.
CREATE FUNCTION mark_owner(whose bytea, skeleton bytea) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM mark_records(whose, c.name), CASE c.name WHEN 'account' THEN set_mark('k', whose, skeleton) END
    FROM unnest('{account,online,occupants,resting}'::bytea[]) AS c(name)
    WHERE (SELECT 1 FROM records r WHERE r.owner = whose AND r.collection = c.name LIMIT 1) = 1;
    PERFORM mark_log(whose) WHERE EXISTS (SELECT 1 FROM log l WHERE l.owner = whose);
END $$;

CREATE FUNCTION record_changed() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    whose bytea := coalesce(NEW.owner, OLD.owner);
    of_collection bytea := coalesce(NEW.collection, OLD.collection);
BEGIN
    IF of_collection IN ('account', 'online', 'occupants', 'resting') THEN
        PERFORM mark_records(whose, of_collection);
    ELSIF of_collection IN ('log', 'room') AND coalesce(NEW.key, OLD.key) IN ('quiet', 'checked', 'config') THEN
        PERFORM mark_log(whose);
    END IF;
    RETURN NULL;
END $$;

CREATE FUNCTION entry_added() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    PERFORM mark_log(NEW.owner);
    RETURN NULL;
END $$;

CREATE FUNCTION entries_removed() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    -- Not `NOT EXISTS`, which the planner may turn into a join that reads the marks of all accounts.
    PERFORM mark_log(d.owner) FROM (SELECT DISTINCT owner FROM removed) AS d
    WHERE (SELECT 1 FROM marks m WHERE m.kind = 'd' AND m.owner = d.owner) IS NULL;
    RETURN NULL;
END $$;

-- An ordinary message calls no function. The conditions are short, because each statement compiles them again.
CREATE TRIGGER record_added AFTER INSERT ON records FOR EACH ROW
    WHEN (NEW.collection = ANY ('{account,online,occupants,resting,log,room}')) EXECUTE FUNCTION record_changed();
CREATE TRIGGER record_removed AFTER DELETE ON records FOR EACH ROW
    WHEN (OLD.collection = ANY ('{account,online,occupants,resting,log,room}')) EXECUTE FUNCTION record_changed();
CREATE TRIGGER record_replaced AFTER UPDATE ON records FOR EACH ROW
    WHEN (NEW.key = ANY ('{checked,config}')) EXECUTE FUNCTION record_changed();
CREATE TRIGGER first_entry_added AFTER INSERT ON owners FOR EACH ROW
    WHEN (NEW.tail > 0) EXECUTE FUNCTION entry_added();
CREATE TRIGGER entry_added AFTER UPDATE OF tail ON owners FOR EACH ROW
    WHEN (NOT NEW.has_oldest) EXECUTE FUNCTION entry_added();
-- The sweeper deletes entries that no mark counts. It must leave marks alone, because only the owner's lane may change them.
CREATE TRIGGER entries_removed AFTER DELETE ON log REFERENCING OLD TABLE AS removed
    FOR EACH STATEMENT WHEN (current_setting('stentor.is_sweeper', true) IS DISTINCT FROM 'on') EXECUTE FUNCTION entries_removed();
