-- A batch, whole, in one round trip. Its lane's row is advanced first; every other write hangs on what that returns:
-- without a row nothing is written, and with it all but what belongs to the owners that it names as refused.
--
-- `statement.rs` makes what a batch needs of it. What stands between `--[ group` and `--]` is only for batches that have
-- such rows. A part's name in braces is its rows: of arrays that are unnested together, or the only one; `ix` is the
-- owner's place in the batch. `usual` is for statements without the group `rare`.
--
-- A table is joined by `owner = ANY (ARRAY[…])`, which means the same as `=`. But `=` could serve a merge join, so the
-- planner would also consider reading the whole index, and would do that if the table was empty when it was analysed.
WITH lane AS (
    UPDATE lanes
    SET number = $3::bigint,
        -- Owners whose slot is not this member's in the epoch of their sets.
        fenced = ARRAY(
            SELECT o.ix FROM {owners}
            WHERE NOT $5::boolean AND NOT EXISTS (
                SELECT 1 FROM slots s WHERE s.number = o.slot AND s.member = $1::bigint AND s.epoch = o.epoch
            )
        ),
        -- Owners of whom something is not as expected.
        conflict = ARRAY(
            SELECT NULL::integer WHERE false
--[ appended
            UNION ALL
            SELECT t.ix FROM {tails} JOIN owners w ON w.owner = ANY (ARRAY[t.owner]) WHERE w.tail >= t.first_id
--]
--[ rare
            UNION ALL
            SELECT x.ix FROM {erased} JOIN owners w ON w.owner = ANY (ARRAY[x.owner]) WHERE w.tail >= x.first_id
            UNION ALL
            SELECT g.ix FROM {guards}
            LEFT JOIN records r ON r.owner = ANY (ARRAY[g.owner]) AND r.collection = g.collection AND r.key = g.key
            WHERE coalesce(r.version, 0) <> g.version
--]
        )
    WHERE member = $1::bigint AND lane = $2::integer AND number = $3::bigint - 1 AND moves = $4::bigint
        -- An error, unless the session has the settings of a lane (`settle` in `session.rs`).
        AND current_setting('stentor.is_lane')::boolean
--[ appended
--[ usual
        -- An entry below the floor of an erased log needs the whole statement, with which the batch is sent again.
        AND NOT EXISTS (
            SELECT 1 FROM {tails} JOIN erasures z ON z.owner = ANY (ARRAY[t.owner]) WHERE z.below > t.first_id
        )
--]
--]
    -- With the sender of an offer, all followers are refused (`Batch::orphans`).
    RETURNING fenced, conflict,
        fenced || conflict || CASE WHEN (fenced || conflict) && $6::integer[] THEN $7::integer[] END AS refused
)
--[ appended
, tails_written AS (
    INSERT INTO owners (owner, name, slot, tail)
    SELECT t.owner, t.name, t.slot, t.tail FROM {tails}
    WHERE t.ix <> ALL ((SELECT refused FROM lane)::integer[])
    ON CONFLICT (owner) DO UPDATE SET tail = excluded.tail
)
, entries_written AS (
    INSERT INTO log (owner, id, contact, value)
    SELECT e.owner, e.id, e.contact, e.value FROM {entries}
    WHERE e.ix <> ALL ((SELECT refused FROM lane)::integer[])
--[ rare
    -- Of an erased log, whose entries are still there for this statement.
    ON CONFLICT (owner, id) DO UPDATE SET contact = excluded.contact, value = excluded.value
--]
)
--]
--[ named
, owners_named AS (
    INSERT INTO owners (owner, name, slot, tail)
    SELECT n.owner, n.name, n.slot, 0 FROM {named}
    WHERE n.ix <> ALL ((SELECT refused FROM lane)::integer[])
    ON CONFLICT (owner) DO NOTHING
)
--]
--[ put
-- A version is counted on from the one stored.
, records_put AS (
    INSERT INTO records AS r (owner, collection, key, long_key, version, value)
    SELECT p.owner, p.collection, p.key, p.long_key, p.version, p.value FROM {puts}
    WHERE p.ix <> ALL ((SELECT refused FROM lane)::integer[])
    ON CONFLICT (owner, collection, key) DO UPDATE SET version = r.version + excluded.version, value = excluded.value
)
--]
--[ removed
, entries_removed AS (
    DELETE FROM log l USING {removed}
    WHERE l.owner = ANY (ARRAY[a.owner]) AND l.id = a.id AND a.ix <> ALL ((SELECT refused FROM lane)::integer[])
--[ rare
        -- Erased entries are left to `entries_erased`: a statement can change a row only once.
        AND NOT EXISTS (SELECT 1 FROM erasures z WHERE z.owner = ANY (ARRAY[a.owner]) AND z.below > l.id)
--]
)
--]
--[ trimmed
, entries_trimmed AS (
    DELETE FROM log l USING {trimmed}
    WHERE l.owner = ANY (ARRAY[b.owner]) AND l.id >= b.id AND l.id <= b.last
        AND b.ix <> ALL ((SELECT refused FROM lane)::integer[])
--[ rare
        AND NOT EXISTS (SELECT 1 FROM erasures z WHERE z.owner = ANY (ARRAY[b.owner]) AND z.below > l.id)
--]
)
--]
--[ deleted
, records_deleted AS (
    DELETE FROM records r USING {deleted}
    WHERE r.owner = ANY (ARRAY[d.owner]) AND r.collection = d.collection AND r.key = d.key
        AND d.ix <> ALL ((SELECT refused FROM lane)::integer[])
)
--]
--[ rare
, entries_amended AS (
    UPDATE log l SET value = m.value, contact = CASE WHEN m.is_anonymized THEN NULL ELSE l.contact END FROM {amended}
    WHERE l.owner = ANY (ARRAY[m.owner]) AND l.id = m.id AND m.ix <> ALL ((SELECT refused FROM lane)::integer[])
        AND NOT EXISTS (SELECT 1 FROM erasures z WHERE z.owner = ANY (ARRAY[m.owner]) AND z.below > m.id)
)
-- Deleted before in the same batch, so that the version is known.
, records_replaced AS (
    INSERT INTO records (owner, collection, key, long_key, version, value)
    SELECT q.owner, q.collection, q.key, q.long_key, q.version, q.value FROM {replaced}
    WHERE q.ix <> ALL ((SELECT refused FROM lane)::integer[])
    ON CONFLICT (owner, collection, key) DO UPDATE SET version = excluded.version, value = excluded.value
)
-- All other marks come from triggers, which also remove this one.
, skeletons_marked AS (
    INSERT INTO marks (kind, owner, place)
    SELECT 'k', k.owner, k.skeleton FROM {accounts}
    WHERE k.ix <> ALL ((SELECT refused FROM lane)::integer[])
    ON CONFLICT DO NOTHING
)
, records_erased AS (
    DELETE FROM records r USING {erased}
    WHERE r.owner = ANY (ARRAY[x.owner]) AND x.ix <> ALL ((SELECT refused FROM lane)::integer[]) AND NOT EXISTS (
        SELECT 1 FROM {replaced} WHERE q.owner = x.owner AND q.collection = r.collection AND q.key = r.key
    )
)
-- The new floors of erased logs: below the newest entries, and not above any new one. Zero if no entry is left.
, floors AS (
    SELECT f.owner, min(f.below) AS below FROM (
        SELECT x.ix, x.owner, coalesce(
            (SELECT l.id + 1 FROM log l WHERE l.owner = x.owner ORDER BY l.id DESC OFFSET {erased_at_once} LIMIT 1), 0
        ) AS below FROM {erased}
        UNION ALL
        SELECT e.ix, e.owner, e.id FROM {entries}
        WHERE e.ix = ANY (ARRAY(SELECT x.ix FROM {erased}))
            OR e.id < (SELECT z.below FROM erasures z WHERE z.owner = e.owner)
    ) AS f
    WHERE f.ix <> ALL ((SELECT refused FROM lane)::integer[])
    GROUP BY f.owner
)
, entries_erased AS (
    DELETE FROM log l USING floors f
    WHERE l.owner = ANY (ARRAY[f.owner]) AND l.id >= f.below
        AND NOT EXISTS (SELECT 1 FROM {entries} WHERE e.owner = f.owner AND e.id = l.id)
)
, erasures_marked AS (
    INSERT INTO erasures (owner, below) SELECT f.owner, f.below FROM floors f WHERE f.below > 0
    ON CONFLICT (owner) DO UPDATE SET below = excluded.below
)
, erasures_ended AS (
    DELETE FROM erasures z USING floors f WHERE z.owner = ANY (ARRAY[f.owner]) AND f.below = 0
)
, owners_gone AS (
    DELETE FROM owners w USING {erased}
    WHERE w.owner = ANY (ARRAY[x.owner]) AND NOT x.is_kept AND x.ix <> ALL ((SELECT refused FROM lane)::integer[])
)
--]
SELECT fenced, conflict FROM lane
