-- Version 10, format level 4. The new records and the compressed entries need no change of the tables.

-- An empty log gets a smaller index for the entries of a chat: a hash stands for the owner and the contact. PostgreSQL
-- also packs the pages of an index of two numbers more tightly. A log with rows keeps `log_by_contact`, because building
-- an index would stop all writes. `select.rs` works with both, and docs/formats.md shows how to replace it.
DO $$
BEGIN
    IF pg_relation_size('log') = 0 THEN
        DROP INDEX IF EXISTS log_by_contact;
        CREATE INDEX IF NOT EXISTS log_by_chat ON log (hashtextextended(encode(owner || contact, 'hex'), 0), id)
            WHERE contact IS NOT NULL;
    END IF;
END $$;
