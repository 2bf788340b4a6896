-- Version 7. Members read only the slots that have moved since their own version of the routing table. The digest of
-- all slots shows them that the result is right. The next change of the table computes it.
ALTER TABLE slots ADD COLUMN version bigint NOT NULL DEFAULT 0;
CREATE INDEX slots_by_version ON slots (version);
ALTER TABLE cluster ADD COLUMN digest bigint;
