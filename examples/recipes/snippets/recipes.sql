-- The tables of the recipes.

CREATE TABLE sale (id bigserial PRIMARY KEY, item bigint NOT NULL);
CREATE TABLE point (customer bigint NOT NULL CHECK (customer > 0));
