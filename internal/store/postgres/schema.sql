-- The tables and functions of locksidecar, version {{version}}. This block creates only what is
-- missing, so it can be repeated while sidecars run.
DO $create$
DECLARE
  caller    text := pg_catalog.current_setting('role');
  db        record;
  namespace record;
  present   text[];
  new_owner name;
BEGIN
  -- Sidecars that start together run this block one at a time.
  PERFORM pg_catalog.pg_advisory_xact_lock(pg_catalog.hashtext('locksidecar'), pg_catalog.hashtext('{{name}}'));
  SELECT oid, datdba, datacl INTO db FROM pg_catalog.pg_database WHERE datname = pg_catalog.current_database();
  SELECT oid, nspowner, nspacl INTO namespace FROM pg_catalog.pg_namespace WHERE nspname = '{{name}}';
  present := {{present}};

  -- New objects belong to the owner of the existing ones, or else to the role that gives the
  -- caller the right to create them. They then outlast the caller's login.
  SELECT rolname INTO new_owner FROM pg_catalog.pg_roles JOIN (
    SELECT 1, relowner FROM pg_catalog.pg_class
    WHERE relnamespace = namespace.oid AND relname IN ('lock_schema', 'lock_records', 'lock_grants')
    UNION ALL VALUES (2, db.datdba), (3, namespace.nspowner)
    UNION ALL SELECT 4, grantee FROM pg_catalog.aclexplode(CASE WHEN namespace.oid IS NULL THEN db.datacl ELSE namespace.nspacl END)
  ) AS candidate (preference, id) ON id = oid
  WHERE rolname !~ '^pg_' AND pg_catalog.pg_has_role(oid, 'USAGE')
    AND pg_catalog.pg_has_role(oid, CASE WHEN pg_catalog.current_setting('server_version_num')::integer < 160000 THEN 'MEMBER' ELSE 'SET' END)
    AND (preference = 1 OR coalesce(
      pg_catalog.has_schema_privilege(oid, namespace.oid, 'CREATE') AND pg_catalog.has_schema_privilege(oid, namespace.oid, 'USAGE'),
      pg_catalog.has_database_privilege(oid, db.oid, 'CREATE')))
  ORDER BY preference, rolname = current_user, oid LIMIT 1;
  PERFORM pg_catalog.set_config('role', coalesce(new_owner, caller), true);

  -- CREATE SCHEMA IF NOT EXISTS would need a privilege even if the schema exists.
  IF namespace.oid IS NULL THEN
    CREATE SCHEMA {{schema}};
  END IF;

  IF 'lock_schema' <> ALL (present) THEN
    CREATE TABLE {{schema}}.lock_schema (version integer);
  END IF;
  IF 'lock_schema_pkey' <> ALL (present) THEN
    ALTER TABLE {{schema}}.lock_schema ADD PRIMARY KEY (version);
  END IF;
  IF NOT EXISTS (SELECT FROM {{schema}}.lock_schema) THEN
    INSERT INTO {{schema}}.lock_schema VALUES ({{version}});
  ELSIF NOT EXISTS (SELECT FROM {{schema}}.lock_schema WHERE version = {{version}}) THEN
    RAISE EXCEPTION 'the schema {{name}} belongs to another version of locksidecar';
  END IF;

  -- One row per key, with its holders and waiters. Only keep_hour is indexed, so that most
  -- updates change no index. With the prefix in that index, the planner would use it to find
  -- a key while its statistics describe an almost empty table.
  IF 'lock_records' <> ALL (present) THEN
    CREATE TABLE {{schema}}.lock_records (
      prefix     text COLLATE "C",
      key        text COLLATE "C",
      version    bigint NOT NULL,
      record     text NOT NULL,
      keep_until timestamptz NOT NULL,
      keep_hour  timestamptz NOT NULL
    ) WITH (fillfactor = 70);
  END IF;
  IF 'lock_records_pkey' <> ALL (present) THEN
    ALTER TABLE {{schema}}.lock_records ADD PRIMARY KEY (prefix, key);
  END IF;
  IF 'lock_records_keep_hour_idx' <> ALL (present) THEN
    CREATE INDEX lock_records_keep_hour_idx ON {{schema}}.lock_records (keep_hour);
  END IF;

  -- One row per grant. A guard locks it FOR KEY SHARE, which prevents its deletion but not
  -- its renewal.
  IF 'lock_grants' <> ALL (present) THEN
    CREATE TABLE {{schema}}.lock_grants (
      prefix        text COLLATE "C",
      key           text COLLATE "C",
      fencing_token bigint,
      expires_at    timestamptz NOT NULL
    ) WITH (fillfactor = 70);
  END IF;
  IF 'lock_grants_pkey' <> ALL (present) THEN
    ALTER TABLE {{schema}}.lock_grants ADD PRIMARY KEY (prefix, key, fencing_token);
  END IF;

  -- The guard. It is not STRICT, because a null argument must fail too.
  IF 'check' <> ALL (present) THEN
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
  REVOKE ALL ON FUNCTION {{schema}}.check FROM PUBLIC;
  END IF;

  -- The sidecars' compare-and-swap. Version 0 is a missing record, and a null new_record
  -- deletes it. The record's grants are current_tokens, with their expiry, and ended_tokens.
  -- If new_version is null, nothing was written: either the record has changed, or
  -- transactions guard the grants in guarded_tokens, which the write would forget.
  IF 'lock_swap' <> ALL (present) THEN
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
      ON CONFLICT (prefix, key) DO NOTHING; -- fails while a restore has not added the primary key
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
  REVOKE ALL ON FUNCTION {{schema}}.lock_swap FROM PUBLIC;
  END IF;
  PERFORM pg_catalog.set_config('role', caller, true);

  -- pg_dump fails if its role cannot read every table.
  IF NOT pg_catalog.has_schema_privilege(db.datdba, '{{name}}', 'USAGE') THEN
    EXECUTE pg_catalog.format('GRANT USAGE ON SCHEMA {{schema}} TO %s', db.datdba::regrole);
  END IF;
  IF EXISTS (
    SELECT FROM unnest('{lock_schema, lock_records, lock_grants}'::text[]) AS name
    WHERE NOT pg_catalog.has_table_privilege(db.datdba, '{{schema}}.' || name, 'SELECT'))
  THEN
    EXECUTE pg_catalog.format('GRANT SELECT ON {{schema}}.lock_schema, {{schema}}.lock_records, {{schema}}.lock_grants TO %s', db.datdba::regrole);
  END IF;

  IF NOT present @> '{lock_schema, lock_records, lock_grants}' AND {{published}} THEN
    RAISE WARNING 'a publication includes the new tables of the schema {{name}}' USING
      HINT = 'Logical replication stops until each subscriber has these tables too.';
  END IF;
END
$create$;
