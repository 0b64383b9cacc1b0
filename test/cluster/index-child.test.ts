/** The supervisor of the index process, with a child and a control process that the test plays. */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import { type Epoch, type LivenessEpoch, silentLog, type VolumeId } from '../../src/base/index.ts';
import type { BlockStore } from '../../src/blocker/index.ts';
import { IndexChild } from '../../src/cluster/index-child.ts';
import { INDEX_PARENT, type IndexParentMethods, type IndexState } from '../../src/cluster/index-methods.ts';
import type { NodeConfig } from '../../src/daemon/config.ts';
import { INDEX_PID_FILE } from '../../src/daemon/start-checks.ts';
import { launchIndex } from '../../src/node/data/index-launcher.ts';
import type { Command, VolumeRecord } from '../../src/registry/index.ts';
import { Channel, type MemoryPort, memoryPorts } from '../../src/rpc/index.ts';
import { temporaryDirectory } from '../e2e/support/clients.ts';
import { settle } from '../objects/support.ts';

const id = 7 as VolumeId;
const livenessEpoch = 1 as LivenessEpoch;
const ownedBy = (node: string | null) => ({ id, epoch: 5, owner: node && { node, epoch: 5 } }) as VolumeRecord;

function supervise() {
  const clock = new ManualClock();
  const node = { record: ownedBy(null), deadlineMs: 100 };
  const proposals: { command: Command; commit: (record: VolumeRecord) => void }[] = [];
  const children: { port: MemoryPort; channel: Channel<object, IndexParentMethods>; states: IndexState[] }[] = [];
  const index = new IndexChild({
    config: { name: 'n1', lease: { durationMs: 2000 } } as NodeConfig,
    bootId: 'boot',
    async launch() {
      const [port, childPort] = memoryPorts();
      const states: IndexState[] = [];
      const handlers = {
        start: () => ({ socket: 'index.sock' }),
        activate: (state: IndexState) => states.push(state),
        own: () => ({ epoch: children.length }),
      };
      children.push({
        port,
        states,
        channel: new Channel<object, IndexParentMethods>(childPort, handlers, INDEX_PARENT, clock),
      });
      return { pid: null, port };
    },
    request: (_, command) =>
      new Promise((resolve) => {
        const commit = (record: VolumeRecord) => {
          node.record = record;
          resolve(record as never);
        };
        proposals.push({ command: command as Command, commit });
      }),
    state: () => ({ volumes: [node.record], level: 8, livenessEpoch, deadlineMs: node.deadlineMs }),
    record: () => node.record,
    ensureOwner: async () => undefined,
    socketChanged: () => undefined,
    clock,
    log: silentLog,
  });
  const wait = async () => {
    await settle();
    clock.advance(6000);
    await settle();
  };
  return { index, node, proposals, children, wait };
}

it('starts no process for a drain or a progress query, and passes the drain on to the first one', async () => {
  const { index, node, children } = supervise();
  await index.avoidIndex();
  await index.release();
  await index.stopCollecting();
  expect([await index.owned(), index.progress('collection'), children]).toEqual([[], null, []]);
  const owning = index.call('own', {});
  node.deadlineMs = 200;
  await owning;
  expect(children[0]!.states).toMatchObject([{ isDrained: true, deadlineMs: 200 }]);
});

it('releases an acquisition that commits after the process has died, and only then starts the successor', async () => {
  const { index, proposals, children, wait } = supervise();
  await index.call('own', {});
  const acquire = { type: 'acquire', id, node: 'n1', livenessEpoch, epoch: 4 as Epoch } as const;
  // The call ends with the channel.
  children[0]!.channel.request('propose', acquire).catch(() => undefined);
  await settle();
  children[0]!.port.close();
  const owning = index.call('own', {});
  await wait();
  expect([proposals.length, children.length, index.socket]).toEqual([1, 1, null]);
  proposals[0]!.commit(ownedBy('n1'));
  await wait();
  expect([proposals[1]?.command, children.length]).toEqual([{ type: 'releaseUnclean', id, epoch: 5 }, 1]);
  expect(await index.owned(), 'a drain waits for the release').toEqual([{ id, clients: 0 }]);
  proposals[1]!.commit(ownedBy(null));
  await wait();
  expect(await owning).toEqual({ epoch: 2 });
  expect(children[1]!.states[0]!.volumes).toEqual([ownedBy(null)]);
});

it('leaves the ownership of another node alone', async () => {
  const { index, node, proposals, children, wait } = supervise();
  await index.call('own', {});
  node.record = ownedBy('n2');
  children[0]!.port.close();
  await wait();
  expect([proposals, children.length]).toEqual([[], 2]);
});

it.each(['memory', 'file'])('uses no process that lacks the store or a pid file (store: %s)', async (kind) => {
  const dataDirectory = temporaryDirectory();
  if (kind === 'file') mkdirSync(join(dataDirectory, INDEX_PID_FILE));
  const options = {
    config: { dataDirectory },
    store: { kind } as BlockStore,
    clock: new ManualClock(),
    log: silentLog,
  };
  expect((await launchIndex(options, {})).pid).toBeNull();
});
