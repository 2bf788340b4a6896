-- The floors of erased logs. An owner's entries with an id below `below` are erased, and are deleted in portions.
CREATE TABLE erasures (
    owner bytea PRIMARY KEY,
    below bigint NOT NULL
);

-- An owner's entries without the erased ones. Every query of a log reads it by this function. The planner puts the
-- body in place of the call, so the query uses the indexes of `log`, and does not walk over erased entries.
CREATE FUNCTION log_of(bytea) RETURNS SETOF log LANGUAGE sql STABLE AS $$
    SELECT * FROM log WHERE owner = $1 AND id >= coalesce((SELECT below FROM erasures WHERE owner = $1), 0)
$$;

CREATE OR REPLACE VIEW shown_log AS
    SELECT convert_from(o.name, 'UTF8') AS owner, l.id, encode(l.value, 'escape') AS value
    FROM log l JOIN owners o ON o.owner = l.owner
    WHERE NOT EXISTS (SELECT 1 FROM erasures z WHERE z.owner = l.owner AND z.below > l.id);
