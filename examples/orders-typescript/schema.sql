-- The table has no unique key, so that only the inbox prevents a second booking.
CREATE TABLE orders (id text NOT NULL, customer text NOT NULL, amount integer NOT NULL);
