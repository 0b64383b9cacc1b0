/**
 * Runs each sealing command against a real owner that is cut off from the majority: its control process is paused, and
 * its data process keeps serving guests from the store.
 */
import { expect } from 'vitest';
import { NbdClient } from '../../../src/nbd/client.ts';
import type { Cluster } from './cluster.ts';
import { eventually, sleep } from './wait.ts';

const MIB = 1 << 20;
const OWNER = 'n3';
const page = (value: number) => Buffer.alloc(4096, value);

type Call = readonly [method: 'POST' | 'DELETE', path: string, body?: object];

interface Case {
  /** Runs at the owner, after its guest has written 1. The guest writes 2 once the owner has expired. */
  readonly before?: Call;
  readonly command: Call;
  /** The content afterwards, or null if the volume is gone. */
  readonly content: number | null;
}

const STICKY_OPEN: Call = ['POST', '/open', { sticky: true }];

/** By volume name. The paths are below that of the volume. */
const CASES: Readonly<Record<string, Case>> = {
  'forced-open': { before: STICKY_OPEN, command: ['POST', '/open', { force: true }], content: 2 },
  'forced-unlock': { before: ['POST', '/lock'], command: ['POST', '/unlock', { force: true }], content: 2 },
  'remote-close': { before: STICKY_OPEN, command: ['POST', `/close?node=${OWNER}`], content: 2 },
  disconnect: { command: ['POST', '/disconnect', {}], content: 2 },
  revert: { before: ['POST', '/snapshot', { name: 's' }], command: ['POST', '/revert', { snapshot: 's' }], content: 1 },
  shrink: { command: ['POST', '/resize', { size: MIB, shrink: true, force: true }], content: 2 },
  remove: { command: ['DELETE', ''], content: null },
};

/** `beforeCommand` may fill the store, and `beforeReads` must then free it. */
export async function sealIsolatedOwner(
  cluster: Cluster,
  { beforeCommand = (): unknown => undefined, beforeReads = (): unknown => undefined } = {},
): Promise<void> {
  const admin = cluster.admin('n1');
  const call = (node: string, volume: string, [method, path, body]: Call) =>
    cluster.admin(node).call(method, `/v1/volumes/${volume}${path}`, body);
  const attach = async (name: string, before?: Call) => {
    await admin.request('createVolume', { body: { name, size: 2 * MIB, blockSize: 64 << 10 } });
    await admin.request('migrateVolume', { name, body: { to: OWNER } });
    const guest = await NbdClient.connect(cluster.uri(name, OWNER));
    await guest.write(0, page(1));
    if (before !== undefined) await call(OWNER, name, before);
    return guest;
  };
  const guests = new Map<string, NbdClient>();
  for (const [name, { before }] of Object.entries(CASES)) guests.set(name, await attach(name, before));
  const [bystander, excluded] = [await attach('bystander'), await attach('excluded')];
  await call('n1', 'excluded', ['POST', '/open', {}]);
  await admin.request('transferLeader', { body: { to: 'n2' } });

  cluster.signalControl(OWNER, 'SIGSTOP');
  await eventually('the owner has expired', async () => (await cluster.info('bystander', 'n1')).owner === null);
  // No command runs for this volume, so only the leader can have sealed it.
  await eventually('the leader has sealed a log', async () => !(await completes(excluded.read(0, 4096))));
  for (const guest of guests.values()) await guest.write(0, page(2));
  const lateWrites = new Map<string, Promise<unknown>>();
  const writeLate = (name: string, guest: NbdClient) => lateWrites.set(name, completes(guest.write(4096, page(3))));
  for (const [name, guest] of guests) {
    beforeCommand();
    await guest.read(0, 4096);
    if (name === 'revert') {
      await expect(call('n1', name, CASES[name]!.command)).rejects.toMatchObject({ code: 'in-use' });
      await guest.read(0, 4096);
      await call('n1', name, CASES['disconnect']!.command);
    }
    await call('n1', name, CASES[name]!.command);
    writeLate(name, guest);
  }
  await bystander.read(0, 4096);
  beforeCommand();
  await eventually('the owner is removed', async () => {
    const { status } = await cluster.cli(['cluster', 'remove', OWNER, '--force'], { via: 'n1' });
    return status === 0;
  });
  writeLate('bystander', bystander);
  for (const [name, isCompleted] of lateWrites) expect(await isCompleted, `a late write to ${name}`).toBe(false);

  beforeReads();
  for (const [name, { content }] of Object.entries(CASES)) {
    if (content === null) continue;
    const reader = await NbdClient.connect(cluster.uri(name, 'n1'));
    expect(page(content).equals(await reader.read(0, 4096)), `the content of ${name}`).toBe(true);
    await reader.close();
  }
  await cluster.kill(OWNER);
}

/** A sealed owner holds errors too, so any response counts. */
function completes(request: Promise<unknown>): Promise<boolean> {
  return Promise.race([Promise.allSettled([request]).then(() => true), sleep(1500).then(() => false)]);
}
