/** Checks connection, pools, capabilities and superblocks of a Ceph store without writing to it. */
import { existsSync } from 'node:fs';
import { ArchipelagoError } from '../../../base/index.ts';
import { keyringPaths, RadosInspector } from '../../../blocker/index.ts';
import { systemClock } from '../../../daemon/clock.ts';
import type { NodeConfig } from '../../../daemon/config.ts';

type RadosStore = Extract<NodeConfig['store'], { kind: 'rados' }>;

const userOf = ({ client }: RadosStore) => client.replace(/^client\./, '');

function connect(store: RadosStore, clusterId: string): Promise<RadosInspector> {
  const { cephConf: confFile, mapsPool, blocksPool, namespace = clusterId } = store;
  const user = userOf(store);
  const connection = { confFile, user, mapsPool, blocksPool, namespace, clusterId, onBlocklisted: () => undefined };
  return RadosInspector.connect(connection, systemClock).catch((error: unknown) =>
    Promise.reject(connectFailure(error, store, user)),
  );
}

/** Like `checkCeph`, for whichever cluster has the namespace. Resolves to its id, or to null if there is none. */
export async function findCephCluster(store: RadosStore): Promise<string | null> {
  if (store.namespace === undefined)
    throw new ArchipelagoError('invalid-argument', "without 'store.namespace', an existing store cannot be found");
  const inspector = await connect(store, '');
  // Ceph lets a user without capabilities connect, and only the check names the remedy.
  const failure = await checkCeph(store, '', true).catch((error: unknown) => error);
  const clusterId = await inspector.findCluster().catch((error: unknown) => Promise.reject(failure ?? error));
  // A store that has a cluster is not new, and may be full.
  if (failure !== undefined && (clusterId === null || (failure as ArchipelagoError).code === 'forbidden'))
    throw failure;
  return clusterId;
}

export async function checkCeph(store: RadosStore, clusterId: string, isNewCluster: boolean): Promise<void> {
  const { namespace = clusterId } = store;
  const user = userOf(store);
  const inspector = await connect(store, clusterId);
  const pool = (await inspector.pools()).find(({ lacksOverwrites }) => lacksOverwrites)?.name;
  if (pool !== undefined) {
    throw new ArchipelagoError('conflict', `Ceph's pool '${pool}' is erasure-coded and lacks allow_ec_overwrites`, {
      hint: `ceph osd pool set ${pool} allow_ec_overwrites true`,
    });
  }
  try {
    await inspector.checkAccess();
  } catch (error) {
    const { code, message } = ArchipelagoError.from(error, 'checking the pools');
    if (code === 'forbidden') throw new ArchipelagoError(code, message, { hint: capabilitiesHint(store, user) });
    // A full pool does not prevent a node from starting.
    if (code === 'no-space' && !isNewCluster) return;
    if (!isNewCluster) throw error;
    if (code === 'not-found') return;
    if (code !== 'conflict') throw error;
    throw new ArchipelagoError(code, `the namespace '${namespace}' already holds the store of a cluster`, {
      hint:
        'join that cluster with `archipelago cluster join`, restore it with `archipelago cluster restore`, or ' +
        'use another --ceph-namespace',
    });
  }
}

/** Ceph reports a missing keyring, a wrong key and missing monitor capabilities with the same error number. */
function connectFailure(error: unknown, store: RadosStore, user: string): unknown {
  if (!(error instanceof ArchipelagoError)) return error;
  const { code, message, hint } = error;
  if (code !== 'forbidden')
    return new ArchipelagoError(code, message, {
      hint: hint ?? 'create the pools and the Ceph user as docs/getting-started/installing.md describes',
    });
  const paths = keyringPaths(store.cephConf, user);
  // A keyring in a closed directory is as unusable as a missing one.
  const keyring = paths.find((path) => existsSync(path));
  if (keyring !== undefined) {
    return new ArchipelagoError(code, message, {
      hint:
        `${keyring} must have the key that \`ceph auth get client.${user}\` prints; ` +
        `${capabilitiesHint(store, user)}`,
    });
  }
  const usual = `/etc/ceph/ceph.client.${user}.keyring`;
  if (!paths.includes(usual)) {
    const message = `there is no keyring for client.${user} at ${paths.join(', ')}, which ${store.cephConf} names`;
    return new ArchipelagoError('not-found', message, {
      hint: `copy it to ${usual}, and set \`keyring = ${usual}\` in the section [client.${user}] of that file`,
    });
  }
  return new ArchipelagoError('not-found', `there is no keyring for client.${user} on this host`, {
    hint: `copy it to ${usual}; docs/getting-started/installing.md shows how to get one`,
  });
}

function capabilitiesHint({ mapsPool, blocksPool, namespace }: RadosStore, user: string): string {
  const osd = [mapsPool, blocksPool]
    .map((pool) => `allow rw pool=${pool}${namespace === undefined ? '' : ` namespace=${namespace}`}`)
    .join(', ');
  const limited = namespace === undefined ? '; a user that is limited to a namespace needs --ceph-namespace' : '';
  return `client.${user} needs the capabilities mon 'allow r' osd '${osd}'${limited}`;
}
