-- A page of marks: at most $3 from the ranges that begin after $1 and end before $2. A stored name of more than 500 bytes
-- is a digest, and only then is the owner's row read.
SELECT m.kind || m.place, CASE WHEN length(m.owner) > 500 THEN (SELECT name FROM owners WHERE owner = m.owner) ELSE m.owner END
FROM unnest($1::bytea[], $2::bytea[]) WITH ORDINALITY AS r(after, before, number)
CROSS JOIN LATERAL (
    SELECT kind, place, owner FROM marks
    WHERE kind || place || owner > r.after AND kind || place || owner < r.before
    ORDER BY kind || place || owner LIMIT $3
) AS m
ORDER BY r.number LIMIT $3
