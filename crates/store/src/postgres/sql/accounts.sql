-- A page of all accounts: at most $2 after the owner $1, with the columns of `marks.sql`.
SELECT 'a'::bytea, CASE WHEN length(m.owner) > 500 THEN (SELECT name FROM owners WHERE owner = m.owner) ELSE m.owner END
FROM marks m WHERE m.kind = 'd' AND m.owner > $1 ORDER BY m.owner LIMIT $2
