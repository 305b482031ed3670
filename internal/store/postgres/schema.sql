-- The tables and functions of locksidecar, version {{version}}. If they exist, nothing changes.
DO $create$
BEGIN
  -- Sidecars that start together run this block one at a time.
  PERFORM pg_catalog.pg_advisory_xact_lock(pg_catalog.hashtext('locksidecar'), pg_catalog.hashtext('{{name}}'));
  IF EXISTS (SELECT FROM pg_catalog.pg_tables WHERE schemaname = '{{name}}' AND tablename = 'lock_schema') THEN
    RETURN;
  END IF;

  -- CREATE SCHEMA IF NOT EXISTS would need a privilege even if the schema exists.
  IF NOT EXISTS (SELECT FROM pg_catalog.pg_namespace WHERE nspname = '{{name}}') THEN
    CREATE SCHEMA {{schema}};
  END IF;

  CREATE TABLE {{schema}}.lock_schema (version integer PRIMARY KEY);
  INSERT INTO {{schema}}.lock_schema VALUES ({{version}});

  -- One row per key, with its holders and waiters. Only keep_hour is indexed, so that most
  -- updates change no index. With the prefix in that index, the planner would use it to find
  -- a key while its statistics describe an almost empty table.
  CREATE TABLE {{schema}}.lock_records (
    prefix     text COLLATE "C",
    key        text COLLATE "C",
    version    bigint NOT NULL,
    record     text NOT NULL,
    keep_until timestamptz NOT NULL,
    keep_hour  timestamptz NOT NULL,
    PRIMARY KEY (prefix, key)
  ) WITH (fillfactor = 70);
  CREATE INDEX ON {{schema}}.lock_records (keep_hour);

  -- One row per grant. A guard locks it FOR KEY SHARE, which prevents its deletion but not
  -- its renewal.
  CREATE TABLE {{schema}}.lock_grants (
    prefix        text COLLATE "C",
    key           text COLLATE "C",
    fencing_token bigint,
    expires_at    timestamptz NOT NULL,
    PRIMARY KEY (prefix, key, fencing_token)
  ) WITH (fillfactor = 70);

  -- The guard. It is not STRICT, because a null argument must fail too.
  CREATE FUNCTION {{schema}}.check(key text, token bigint, prefix text DEFAULT 'lock:') RETURNS boolean
  LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET enable_seqscan = off
  AS $function$
  BEGIN
    PERFORM FROM {{schema}}.lock_grants AS g
    WHERE g.prefix = $3 AND g.key = $1 AND g.fencing_token = $2 AND g.expires_at > clock_timestamp()
    FOR KEY SHARE;
    IF FOUND THEN
      RETURN true;
    END IF;

    RAISE EXCEPTION 'the lock % is not held with the fencing token %', quote_nullable($1), $2 USING
      ERRCODE = 'LS001',
      HINT = format('Roll back, and acquire the lock again. If LOCKSIDECAR_KEY_PREFIX is not %L, pass it as the third argument.', $3);
  END
  $function$;

  -- The sidecars' compare-and-swap. Version 0 is a missing record, and a null new_record
  -- deletes it. The record's grants are current_tokens, with their expiry, and ended_tokens.
  -- If new_version is null, nothing was written: either the record has changed, or
  -- transactions guard the grants in guarded_tokens, which the write would forget.
  CREATE FUNCTION {{schema}}.lock_swap(
    lock_prefix text, lock_key text, old_version bigint, new_record text, new_keep_until timestamptz,
    current_tokens bigint[], expiries timestamptz[], ended_tokens bigint[], channels text[],
    OUT new_version bigint, OUT guarded_tokens bigint[])
  LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET enable_seqscan = off
  AS $function$
  DECLARE
    next_version bigint;
    obsolete     bigint[];
    deletable    bigint[];
    channel      text;
  BEGIN
    IF old_version = 0 THEN
      PERFORM FROM {{schema}}.lock_records WHERE prefix = lock_prefix AND key = lock_key;
    ELSE
      PERFORM FROM {{schema}}.lock_records WHERE prefix = lock_prefix AND key = lock_key AND version = old_version FOR UPDATE;
    END IF;
    IF FOUND <> (old_version <> 0) THEN
      RETURN;
    END IF;

    -- Lock the grants that are no longer current, without waiting for a guard.
    obsolete := ARRAY(
      SELECT fencing_token FROM {{schema}}.lock_grants
      WHERE prefix = lock_prefix AND key = lock_key AND fencing_token <> ALL (current_tokens));
    IF obsolete <> '{}' THEN
      deletable := ARRAY(
        SELECT fencing_token FROM {{schema}}.lock_grants
        WHERE prefix = lock_prefix AND key = lock_key AND fencing_token = ANY (obsolete) FOR UPDATE SKIP LOCKED);
      IF NOT obsolete <@ (deletable || ended_tokens) THEN
        guarded_tokens := ARRAY(SELECT unnest(obsolete) EXCEPT SELECT unnest(deletable || ended_tokens));
        RETURN;
      END IF;
    END IF;

    -- A version follows the clock, so that it does not repeat after a failover has lost writes.
    next_version := greatest(old_version + 1, extract(epoch FROM clock_timestamp()) * 1000000);
    IF new_record IS NULL THEN
      DELETE FROM {{schema}}.lock_records WHERE prefix = lock_prefix AND key = lock_key AND version = old_version;
    ELSIF old_version = 0 THEN
      INSERT INTO {{schema}}.lock_records
      VALUES (lock_prefix, lock_key, next_version, new_record, new_keep_until, date_trunc('hour', new_keep_until))
      ON CONFLICT DO NOTHING;
    ELSE
      UPDATE {{schema}}.lock_records
      SET version = next_version, record = new_record, keep_until = new_keep_until, keep_hour = date_trunc('hour', new_keep_until)
      WHERE prefix = lock_prefix AND key = lock_key;
    END IF;
    IF NOT FOUND THEN
      RETURN;
    END IF;

    IF deletable <> '{}' THEN
      DELETE FROM {{schema}}.lock_grants WHERE prefix = lock_prefix AND key = lock_key AND fencing_token = ANY (deletable);
    END IF;
    IF NOT obsolete <@ deletable THEN
      UPDATE {{schema}}.lock_grants SET expires_at = '-infinity'
      WHERE prefix = lock_prefix AND key = lock_key AND fencing_token = ANY (obsolete) AND expires_at <> '-infinity';
    END IF;
    IF current_tokens <> '{}' THEN
      INSERT INTO {{schema}}.lock_grants
      SELECT lock_prefix, lock_key, token, expiry FROM unnest(current_tokens, expiries) AS wanted (token, expiry)
      WHERE expiry IS DISTINCT FROM (
        SELECT expires_at FROM {{schema}}.lock_grants WHERE prefix = lock_prefix AND key = lock_key AND fencing_token = token)
      ON CONFLICT (prefix, key, fencing_token) DO UPDATE SET expires_at = excluded.expires_at;
    END IF;

    FOREACH channel IN ARRAY channels LOOP
      PERFORM pg_notify(channel, next_version || ' ' || lock_key);
    END LOOP;

    -- Both settings last until the commit. Only a warning reports a commit that a synchronous
    -- standby did not confirm.
    PERFORM set_config('synchronous_commit', 'on', true), set_config('client_min_messages', 'warning', true);
    new_version := next_version;
  END
  $function$;

  REVOKE ALL ON FUNCTION {{schema}}.check, {{schema}}.lock_swap FROM PUBLIC;
END
$create$;
