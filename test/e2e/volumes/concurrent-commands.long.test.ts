/** A burst of mixed commands at three nodes, while guests write. ARCHIPELAGO_TEST_COMMANDS sets their number. */
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect } from 'vitest';
import type { AdminRequest } from '../../../src/api/client/client.ts';
import { forEachBounded, Prng, pause } from '../../../src/base/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { type Cluster, startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';

const COMMANDS = Number(process.env['ARCHIPELAGO_TEST_COMMANDS'] ?? 500);
const SIZE = 1 << 20;
const range = (length: number) => Array.from({ length }, (_, place) => place);
/** Each of these volumes receives many commands at once. */
const SHARED = ['owned', 'attached', 'unowned'].flatMap((state) => range(9).map((place) => `${state}-${place}`));

interface Operands {
  /** Two shared volumes. */
  readonly name: string;
  readonly other: string;
  /** A name that only this command uses. */
  readonly own: string;
  readonly node: string;
}

const KINDS: Record<string, (api: AdminRequest, operands: Operands) => Promise<unknown>> = {
  create: (api, { own }) => api('createVolume', { body: { name: own, size: SIZE } }),
  snapshot: (api, { name, own }) => api('snapshotVolume', { name, body: { name: own } }),
  group: (api, { name, other, own }) => api('snapshotGroup', { body: { volumes: [name, other], suffix: own } }),
  clone: (api, { name, own }) => api('cloneSnapshot', { name: `${name}@base`, body: { name: own } }),
  resize: (api, { name }) => api('resizeVolume', { name, body: { size: 2 * SIZE } }),
  migrate: (api, { name, node }) => api('migrateVolume', { name, body: { to: node } }),
  label: (api, { name, own }) => api('labelVolume', { name, body: { last: own } }),
  check: async (api, { name }) => expect((await api('checkVolume', { name })).problems).toEqual([]),
  info: (api, { name }) => api('volumeInfo', { name }),
  uri: (api, { name, node }) => api('volumeUri', { name, query: { node } }),
  ls: (api) => api('listVolumes', {}),
  status: (api) => api('clusterStatus'),
  lock: (api, { own }) => api('lockVolume', { name: own }),
  revert: (api, { own }) => api('revertVolume', { name: own, body: { snapshot: `${own}@base` } }),
  rm: (api, { own }) => api('removeVolume', { name: own }),
};
/** These would conflict with other commands, so each has its own volume. */
const EXCLUSIVE = ['lock', 'revert', 'rm'];

daemonTest('no command of a burst fails, and no node loses its lease', async () => {
  const cluster = await startCluster();
  const random = new Prng(1);
  const pick = <Item>(items: readonly Item[]) => items[Math.floor(random.unit() * items.length)]!;
  const { names } = cluster;
  const apis = names.map((name) => cluster.admin(name).request);
  const api = apis[0]!;
  const kinds = Object.keys(KINDS);
  const commands = range(COMMANDS).map((place) => {
    const [kind, name] = [kinds[place % kinds.length]!, pick(SHARED)];
    const other = pick(SHARED.filter((each) => each !== name));
    const own = `${place % 2 === 0 ? 'owned' : 'unowned'}-${kind}-${place}`;
    return { kind, name, other, own, node: pick(names), via: pick(apis) };
  });
  const volumes = [...SHARED, ...commands.filter(({ kind }) => EXCLUSIVE.includes(kind)).map(({ own }) => own)];
  await forEachBounded(volumes.entries(), 8, async ([place, name]) => {
    await api('createVolume', { body: { name, size: SIZE } });
    await api('snapshotVolume', { name, body: { name: `${name}@base` } });
    if (!name.startsWith('unowned')) await api('migrateVolume', { name, body: { to: names[(place >> 1) % 3]! } });
  });
  const attached = SHARED.filter((name) => name.startsWith('attached'));
  const guests = await Promise.all(attached.map((name) => NbdClient.connect(cluster.uri(name, pick(names)))));
  const expiriesBefore = countExpiries(cluster);
  const ended = new AbortController();
  const writing = Promise.all(guests.map((guest) => writeUntil(ended.signal, guest)));

  const failures: string[] = [];
  const startedMs = systemClock.nowMs();
  const latenciesMs: number[] = [];
  const burst = commands.map(async ({ kind, via, ...operands }) => {
    await KINDS[kind]!(via, operands).catch(({ code, message }) => failures.push(`${kind}: ${code}: ${message}`));
    latenciesMs.push(Math.round(systemClock.nowMs() - startedMs));
  });
  await Promise.all([writing, Promise.all(burst).then(() => ended.abort())]);
  console.log(`${COMMANDS} commands: median ${latenciesMs[COMMANDS >> 1]} ms, last ${latenciesMs.at(-1)} ms`);

  expect({ failures, expiries: countExpiries(cluster) - expiriesBefore }).toEqual({ failures: [], expiries: 0 });
  const listed = new Set((await api('listVolumes', {})).map(({ name }) => name));
  const remaining = ['create', 'snapshot', 'clone', 'lock', 'revert'];
  for (const { kind, own } of commands) expect(listed.has(own), own).toBe(remaining.includes(kind));
});

async function writeUntil(end: AbortSignal, guest: NbdClient): Promise<void> {
  for (let round = 1; !end.aborted; round++) {
    const bytes = Buffer.alloc(4096, round);
    await guest.write(0, bytes);
    await pause(systemClock, 100);
    expect(bytes.equals(await guest.read(0, bytes.length))).toBe(true);
  }
  await guest.close();
}

function countExpiries({ nodes }: Cluster): number {
  const logs = nodes.map(({ adminSocket }) => readFileSync(join(dirname(adminSocket), 'node.log'), 'utf8'));
  return logs.join().match(/lease.* has expired/g)?.length ?? 0;
}
