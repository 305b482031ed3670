import { Client } from 'locksidecar';

new Client().withLock('installed', { waitMs: 30000 }, ({ fencingToken }) => console.log(`held ${fencingToken}`));
