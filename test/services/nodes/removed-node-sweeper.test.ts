/** The leader deletes the status records of removed nodes that never voted, and then forgets the nodes. */
import { expect, it } from 'vitest';
import { ArchipelagoError } from '../../../src/base/index.ts';
import type { NodeStore } from '../../../src/blocker/index.ts';
import type { Tenure } from '../../../src/cluster/leader-workers.ts';
import { encodeStatusRecord } from '../../../src/cluster/status-records/status-record.ts';
import type { Command } from '../../../src/registry/index.ts';
import { RemovedNodeSweeper, sweeperMethods } from '../../../src/services/nodes/removed-node-sweeper.ts';
import { arrival, INVITE, redemption, removal, start, WorkerHarness } from '../../registry/nodes/workers.ts';
import { longOnly } from '../../support/long-only.ts';

function leader() {
  const harness = new WorkerHarness();
  const records = new Map<string, Uint8Array>();
  const undeletable = new Set<string>();
  const errors: unknown[] = [];
  const store = {
    readStatusRecord: async (node: string) => records.get(node) ?? null,
    async removeStatusRecord(node: string) {
      if (undeletable.has(node)) throw new ArchipelagoError('unavailable', 'the store is down');
      records.delete(node);
    },
  } as NodeStore;
  const methods = sweeperMethods(() => store);
  const sweeper = new RemovedNodeSweeper({
    cluster: { registry: harness.registry, propose: (async (command: Command) => harness.do(command)) as never },
    request: ((method: keyof typeof methods, parameters: { node: string }) => methods[method](parameters)) as never,
  });
  const runs: (() => Promise<unknown>)[] = [];
  const tenure: Partial<Tenure> = {
    isActive: true,
    repeat: async (_, run) => void runs.push(run),
    failed: (error) => void errors.push(error),
    progressed() {},
  };
  void sweeper.lead(tenure as Tenure);
  const write = (node: string, writes = 1) => {
    const place = { term: 1, vote: 0, index: 1, indexTerm: 1 };
    records.set(node, encodeStatusRecord({ node, starts: 1, run: '0'.repeat(16), writes, ...place, stopped: false }));
  };
  return {
    harness,
    undeletable,
    errors,
    write,
    sweep: runs[0]!,
    addRemovedWorker(name: string) {
      harness.run(...arrival(name), removal(name));
      write(name);
    },
    left: () => ({ store: [...records.keys()], registry: harness.registry.removedNodes().map(({ name }) => name) }),
  };
}

longOnly(it)('leaves nothing of 2,000 workers, and keeps the records of a member and of a former voter', async () => {
  const { harness, addRemovedWorker, write, sweep, left } = leader();
  harness.run(...arrival('member'), INVITE, redemption('voter'), start('voter'), removal('voter'));
  harness.run(INVITE, redemption('unstarted'), removal('unstarted'));
  for (const name of ['member', 'voter']) write(name);
  for (let number = 0; number < 2000; number++) addRemovedWorker(`w${number}`);
  await sweep();
  await sweep();
  expect(left()).toEqual({ store: ['member', 'voter'], registry: ['voter'] });
});

it('waits while a removed node still writes its status record', async () => {
  const { addRemovedWorker, write, sweep, left } = leader();
  addRemovedWorker('w');
  for (let writes = 2; writes < 5; writes++) {
    write('w', writes);
    await sweep();
    expect(left()).toEqual({ store: ['w'], registry: ['w'] });
  }
  await sweep();
  expect(left()).toEqual({ store: [], registry: [] });
});

it('forgets a node only after its status record is deleted', async () => {
  const { addRemovedWorker, undeletable, errors, sweep, left } = leader();
  for (const name of ['w', 'x']) addRemovedWorker(name);
  undeletable.add('w');
  await sweep();
  await sweep();
  expect([left(), errors.length]).toEqual([{ store: ['w'], registry: ['w'] }, 1]);
  undeletable.clear();
  await sweep();
  expect(left()).toEqual({ store: [], registry: [] });
});
