-- Version 11, format level 5.

-- SQL cannot decompress an entry. Its bytes would look like a text in which a search finds nothing.
CREATE OR REPLACE VIEW shown_log AS
    SELECT convert_from(o.name, 'UTF8') AS owner, l.id,
        CASE WHEN substring(l.value FOR 1) IN ('\xf8', '\xf9') THEN '(compressed; use `stentor archive export`)'
             ELSE encode(l.value, 'escape') END AS value
    FROM log l JOIN owners o ON o.owner = l.owner
    WHERE NOT EXISTS (SELECT 1 FROM erasures z WHERE z.owner = l.owner AND z.below > l.id);
