/** A lost client gets errors if it returns by a name that leads to another volume, or to another cluster. */
import { existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { silentLog, type VolumeId } from '../../../src/base/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import type { VolumeRecord } from '../../../src/registry/index.ts';
import { ClientFile } from '../../../src/services/nbd-clients/client-file.ts';
import { AWAIT_WRITER_MS, ClientTable } from '../../../src/services/nbd-clients/client-table.ts';

const PEERS = {
  process: { isLocal: true, pid: 7, address: 'n1/1' },
  'hidden process': { isLocal: true, pid: null, address: 'n1/1' },
  TCP: { isLocal: false, pid: null, address: '127.0.0.1:1' },
};
type PeerKind = keyof typeof PEERS;
const PEER_KINDS = Object.keys(PEERS) as PeerKind[];

/** Each node has one volume, and replaces the previous node behind the same socket. */
function newHost() {
  const home = mkdtempSync(join(tmpdir(), 'clients-'));
  onTestFinished(() => rmSync(home, { recursive: true, force: true, maxRetries: 5 }));
  const copy = join(home, 'copy.json');
  let lastId = 0;
  const start = ({ node = 'n1', clusterId = 'c', id = 1, resets = 0, laterMs = 0 } = {}) => {
    const directory = join(home, node);
    mkdirSync(directory, { recursive: true });
    const table = new ClientTable({
      storage: new ClientFile({ directory, copyPath: () => copy, bootId: 'b', clusterId, log: silentLog }),
      processes: { exists: () => true, startOf: () => null, reconnectsByItself: () => true },
      recordOf: (wanted) => (wanted === id ? ({ id, resets } as VolumeRecord) : null),
      newId: () => ++lastId,
      onRefused: () => {},
      clock: Object.create(systemClock, { wallMs: { value: () => laterMs } }),
    });
    table.begin();
    /** Returns true if the client is served. */
    return async (kind: PeerKind, { exportName = 'disk', readsStart = false, isVoluntary = false } = {}) => {
      const details = { peer: PEERS[kind], certificate: null, exportName, isReadOnly: false, isResumed: false };
      const connection = table.connect(id as VolumeId, details);
      connection.begin(readsStart);
      const isServed = connection.client.saved.resets === resets;
      connection.depart({ isVoluntary, hasWritten: false });
      await connection.save();
      return isServed;
    };
  };
  return { start, copy };
}

const SUCCESSORS = {
  'another volume': { id: 2 },
  'a reinstalled cluster': { node: 'new', clusterId: 'other' },
  'a restored cluster': { node: 'new', resets: 5 },
};

it.each(PEER_KINDS.flatMap((kind) => Object.entries(SUCCESSORS).map(([what, node]) => [kind, what, node] as const)))(
  'a %s client is not served by %s, also after a restart',
  async (kind, _, node) => {
    const { start } = newHost();
    await start()(kind);
    expect(await start()(kind)).toBe(true);
    expect(await start(node)(kind)).toBe(false);
    expect(await start(node)(kind)).toBe(false);
  },
);

it('serves a guest that starts, a client of another name, and any client after a day', async () => {
  const { start } = newHost();
  await start()('TCP');
  const connect = start({ id: 2 });
  expect(await connect('TCP', { readsStart: true, isVoluntary: true })).toBe(true);
  expect(await connect('TCP', { exportName: 'id:2', isVoluntary: true })).toBe(true);
  expect(await start({ id: 2, laterMs: AWAIT_WRITER_MS })('TCP')).toBe(true);
});

it('leaves no copy on the host without clients', async () => {
  const { start, copy } = newHost();
  const connect = start();
  await connect('process');
  expect(existsSync(copy)).toBe(true);
  await connect('process', { isVoluntary: true });
  expect(existsSync(copy)).toBe(false);
});
