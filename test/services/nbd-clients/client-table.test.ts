/** Which client a connection belongs to, and for how long a node awaits a lost one. */
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { silentLog, type VolumeId } from '../../../src/base/index.ts';
import type { LoggedConnection, NewConnection } from '../../../src/gateway/nbd/client-exports.ts';
import type { VolumeRecord } from '../../../src/registry/index.ts';
import { AWAIT_WRITER_MS } from '../../../src/services/nbd-clients/client-table.ts';
import { VOID_TICKET } from '../../../src/volume/index.ts';
import { temporaryDirectory } from '../../backup/support.ts';
import { id, ownedDisk } from '../../registry/harness.ts';
import { CLOSED, connectionOf, GUEST, LOST, newMachine, newTable, OTHER_GUEST, TOOL } from './support.ts';

const [DISK, SUCCESSOR] = [id(1), id(2)];
const [HOST, OTHER_HOST] = ['192.0.2.1', '192.0.2.2'];
const DEVICE = { exportName: 'device/id:1//first//mount-1' };

class Node {
  readonly machine = newMachine();
  private readonly template = ownedDisk().volume(DISK);
  readonly records = new Map<VolumeId, VolumeRecord>();
  isSticky = false;
  isRuleEnabled = true;
  process = this.create();

  constructor() {
    for (const each of [DISK, SUCCESSOR]) this.addVolume(each);
    this.table.begin();
  }

  get table() {
    return this.process.table;
  }

  private create() {
    const recordOf = (each: VolumeId) => this.records.get(each) ?? null;
    return newTable(this.machine, {
      recordOf,
      hasStickyOpen: () => this.isSticky,
      isRuleEnabled: () => this.isRuleEnabled,
    });
  }

  addVolume(each: VolumeId): void {
    this.records.set(each, { ...this.template, id: each });
  }

  async restart(meanwhile?: () => unknown, hadClients: VolumeId[] = []): Promise<void> {
    await this.process.kill();
    meanwhile?.();
    this.process = this.create();
    this.table.begin(hadClients);
  }

  /** Its first request is beyond sector 0. */
  attach(from: number | string, changes: Partial<NewConnection> = {}, volume = DISK): LoggedConnection {
    const connection = this.table.connect(volume, connectionOf(from, changes));
    connection.begin(false);
    return connection;
  }

  /** Starts a guest, which reads sector 0 and gets a ticket. */
  boot(from: number | string, changes: Partial<NewConnection> = {}, count = 1) {
    const details = connectionOf(from, changes);
    const connection = this.table.connect(DISK, details);
    connection.begin(true);
    Object.assign(connection.client.saved, { ticket: { epoch: 1, count }, hasWritten: true });
    void connection.save();
    return { ...connection, peer: details.peer, state: { ...connection.client.saved } };
  }

  order(client: string | null, { isMissed = false } = {}): void {
    const record = this.records.get(DISK)!;
    this.records.set(DISK, { ...record, disconnected: { count: (record.disconnected?.count ?? 0) + 1, client } });
    if (!isMissed) this.table.update(this.records.get(DISK)!);
  }

  /** Returns the pid of the awaited client, true if that is unknown, or false. */
  get awaited(): number | boolean {
    const [stats] = this.table.awaitedClients([DISK]);
    if (stats !== undefined) expect(this.table.awaitedVolumes()).toContain(DISK);
    return stats?.awaitedPid ?? stats !== undefined;
  }
}

const stateOf = ({ client }: LoggedConnection) => client.saved;

test.each(['import/id:1/8', 'disk'])('%s does not continue the lost client of an earlier pass', (exportName) => {
  const node = new Node();
  const pass = node.boot(HOST, { exportName: 'import/id:1/7' });
  pass.depart(LOST);
  expect(stateOf(node.attach(HOST, { exportName })).id).not.toBe(pass.state.id);
});

describe('a process', () => {
  test('is one client until it closes its last connection itself', () => {
    const node = new Node();
    const guest = node.boot(GUEST);
    const second = node.attach(GUEST, { exportName: 'id:1' });
    guest.depart(CLOSED);
    second.depart(LOST);
    expect(stateOf(node.attach(OTHER_GUEST)).ticket).toBeNull();
    const third = node.attach(GUEST);
    expect([stateOf(third), third.isReconnect]).toEqual([guest.state, true]);
    third.depart(CLOSED);
    expect(stateOf(node.attach(GUEST)).ticket).toBeNull();
  });

  test('is protected and awaited without a connection only if it reconnects by itself', () => {
    const node = new Node();
    const [tool, guest] = [node.boot(TOOL), node.boot(GUEST)];
    const areProtected = () => [tool, guest].map(({ state }) => node.table.isProtected(DISK, state.id));
    expect([areProtected(), node.awaited, node.table.count(DISK)]).toEqual([
      [true, true],
      false,
      { writingClients: 2 },
    ]);
    for (const each of [tool, guest]) each.depart(LOST);
    node.process.pass(2 * AWAIT_WRITER_MS);
    expect([areProtected(), node.awaited, node.table.count(DISK)]).toEqual([[false, true], GUEST, {}]);
    node.machine.running.delete(GUEST);
    expect([areProtected(), node.awaited]).toEqual([[false, false], false]);
    node.process.pass(250);
    expect(node.table.awaitedVolumes()).toEqual([]);
  });

  test('does not inherit from an earlier one with its pid', () => {
    const node = new Node();
    const guest = node.boot(GUEST);
    guest.depart(LOST);
    node.machine.running.set(GUEST, 'later');
    expect([node.table.isProtected(DISK, guest.state.id), node.awaited]).toEqual([false, false]);
    expect(stateOf(node.attach(GUEST)).ticket).toBeNull();
  });

  test('that has passed its connection to a child keeps its ticket when that connection is resumed', async () => {
    const node = new Node();
    const { peer, state } = node.boot(TOOL);
    node.machine.running.delete(TOOL);
    node.process.pass(2000);
    await node.restart();
    expect(stateOf(node.attach(TOOL, { peer, isResumed: true }))).toEqual(state);
  });
});

test('a device outlives its helper processes, until one sends a disconnect request', () => {
  const node = new Node();
  const device = node.boot(TOOL, DEVICE);
  device.depart({ isVoluntary: true, hasWritten: true });
  node.machine.running.delete(TOOL);
  const next = node.attach(OTHER_GUEST, DEVICE);
  expect(stateOf(next)).toEqual(device.state);
  next.depart(CLOSED);
  expect(stateOf(node.attach(OTHER_GUEST, DEVICE)).ticket).toBeNull();
});

describe('a TCP connection', () => {
  test('continues only a lost one of its host and certificate, unless it first reads sector 0', () => {
    const node = new Node();
    const guest = node.boot(HOST);
    expect(stateOf(node.attach(HOST)).ticket).toBeNull();
    guest.depart(LOST);
    expect(stateOf(node.attach(OTHER_HOST)).ticket).toBeNull();
    expect(stateOf(node.attach(HOST, { certificate: 'other' })).ticket).toBeNull();
    expect(node.boot(HOST).state.id).not.toBe(guest.state.id);
    expect(stateOf(node.attach(HOST))).toEqual(guest.state);
  });

  test('continues the client that was lost last', () => {
    const node = new Node();
    const [old, recent] = [node.boot(HOST, {}, 2), node.boot(HOST, {}, 1)];
    old.depart(LOST);
    node.process.pass(1000);
    recent.depart(LOST);
    expect(stateOf(node.attach(HOST))).toEqual(recent.state);
  });

  test.each([
    [1, 2],
    [2, 1],
  ])('continues the target of a migration, if a restart has ended both connections (%i, %i)', async (...counts) => {
    const node = new Node();
    const states = counts.map((count) => node.boot(HOST, {}, count).state);
    await node.restart();
    expect(stateOf(node.attach(HOST))).toEqual(states[counts.indexOf(2)]);
  });

  test('with only a flush ends the source of a migration, and leaves its target', async () => {
    const node = new Node();
    node.boot(HOST, {}, 1);
    const target = node.boot(HOST, {}, 2);
    await node.restart();
    node.table.connect(DISK, connectionOf(HOST)).depart(CLOSED);
    expect([stateOf(node.attach(HOST)), stateOf(node.attach(HOST)).ticket]).toEqual([target.state, null]);
  });

  test('that is lost before its first read or write does not replace the lost client', async () => {
    const node = new Node();
    const guest = node.boot(HOST);
    guest.depart(LOST);
    node.process.pass(1000);
    node.table.connect(DISK, connectionOf(HOST)).depart(LOST);
    node.table.connect(DISK, connectionOf(HOST));
    node.process.pass(1000);
    await node.restart(() => Object.assign(node.machine, { bootId: 'next' }));
    expect([stateOf(node.attach(HOST)), stateOf(node.attach(HOST)).ticket]).toEqual([guest.state, null]);
  });

  test('that is resumed keeps its own ticket', async () => {
    const node = new Node();
    const { peer, state } = node.boot(HOST, {}, 1);
    node.boot(HOST, {}, 2);
    await node.restart();
    expect(stateOf(node.attach(HOST, { peer, isResumed: true }))).toEqual(state);
  });

  test('is forgotten once 64 others were lost after it, however early it had attached', () => {
    const node = new Node();
    const [first, second] = [node.boot(HOST), node.boot(OTHER_HOST)];
    const others = Array.from({ length: 63 }, () => node.boot('192.0.2.3'));
    for (const each of [second, ...others, first]) {
      each.depart(LOST);
      node.process.pass(1);
    }
    expect([stateOf(node.attach(OTHER_HOST)).ticket, stateOf(node.attach(HOST))]).toEqual([null, first.state]);
  });
});

describe('the next data process', () => {
  function withClients() {
    const node = new Node();
    const states = [node.boot(GUEST), node.boot(TOOL, DEVICE), node.boot(HOST)].map(({ state }) => state);
    const reconnect = () => [node.attach(GUEST), node.attach(TOOL, DEVICE), node.attach(HOST)].map(stateOf);
    const countKnown = () => reconnect().filter(({ ticket }) => ticket !== null).length;
    return { node, states, reconnect, countKnown, path: `${node.machine.directory}/writers.json` };
  }

  test('has all clients, and awaits a guest for as long as that runs', async () => {
    const { node, states, reconnect } = withClients();
    await node.restart();
    await node.restart();
    node.process.pass(2 * AWAIT_WRITER_MS);
    expect(node.awaited).toBe(GUEST);
    expect([reconnect(), node.awaited]).toEqual([states, false]);
  });

  test('has the changes that only a clean stop saves', async () => {
    const node = new Node();
    const guest = node.boot(GUEST);
    await guest.save();
    guest.client.saved.mark = 'booted';
    await node.table.stopWith(async () => undefined);
    await node.restart();
    expect(stateOf(node.attach(GUEST)).mark).toBe('booted');
  });

  test('has only the remote clients after a reboot', async () => {
    const { node, states, reconnect } = withClients();
    await node.restart(() => Object.assign(node.machine, { bootId: 'next' }));
    expect(reconnect()).toMatchObject([{ ticket: null }, { ticket: null }, states[2]!]);
  });

  test('reads the copy if its own file is damaged, and starts empty if both are', async () => {
    const { node, countKnown, path } = withClients();
    await node.restart(() => writeFileSync(path, '{'));
    expect(countKnown()).toBe(3);
    await node.restart(() => [path, node.machine.copy].map((each) => writeFileSync(each, '{"clients":7}')));
    expect(countKnown()).toBe(0);
  });

  test('finds no outdated file after a failed save, which has not failed the client', async () => {
    const { node, path } = withClients();
    const warn = vi.fn();
    await node.restart(() => {
      node.machine.log = { ...silentLog, warn, info: vi.fn(), debug: vi.fn() };
      mkdirSync(`${path}.new`);
    });
    const guest = node.boot(OTHER_GUEST);
    await guest.save();
    expect([existsSync(path), warn.mock.calls.length > 0]).toEqual([false, true]);
    await node.restart(() => rmSync(node.machine.directory, { recursive: true }));
    expect(stateOf(node.attach(OTHER_GUEST))).toEqual(guest.state);
  });

  test('protects and awaits every client until it has read the file', () => {
    const { table } = newTable(newMachine(), { recordOf: () => null });
    expect([table.isProtected(DISK, 7), table.awaitedClients([DISK]).length]).toEqual([true, 1]);
  });

  test('awaits unknown clients for 20 s, or until one attaches', async () => {
    const node = new Node();
    await node.restart(undefined, [DISK, SUCCESSOR]);
    node.attach(HOST, {}, SUCCESSOR);
    node.process.pass(19_999);
    expect([node.awaited, node.table.awaitedVolumes()]).toEqual([true, [DISK]]);
    node.process.pass(1);
    expect([node.awaited, node.table.awaitedVolumes()]).toEqual([false, []]);
  });

  test('awaits the unknown client of a sticky open until all clients are disconnected', async () => {
    const node = new Node();
    node.isSticky = true;
    node.order(null);
    node.boot(HOST);
    await node.restart(undefined, [DISK]);
    node.process.pass(60_000);
    node.order(OTHER_HOST);
    expect(node.awaited).toBe(true);
    node.order(null);
    expect(node.awaited).toBe(false);
  });

  test('does not await a guest that has exited meanwhile', async () => {
    const node = new Node();
    node.boot(GUEST);
    await node.restart(() => node.machine.running.clear(), [DISK]);
    expect(node.awaited).toBe(false);
  });
});

describe('a disconnect order', () => {
  test('voids the tickets of the clients that it addresses, also without a connection', () => {
    const node = new Node();
    const [remote, local] = [node.boot(HOST), node.boot(GUEST)];
    for (const each of [remote, local]) each.depart(LOST);
    node.order(HOST);
    expect([stateOf(remote).ticket, stateOf(local), node.awaited]).toEqual([VOID_TICKET, local.state, GUEST]);
    node.order(null);
    expect([node.table.isProtected(DISK, local.state.id), node.awaited]).toEqual([false, false]);
    const returned = node.attach(GUEST);
    returned.depart(LOST);
    expect([stateOf(returned).ticket, node.awaited]).toEqual([VOID_TICKET, GUEST]);
  });

  test.each([true, false])('voids a writer from before the rule if the rule is enabled: %s', (isRuleEnabled) => {
    const node = Object.assign(new Node(), { isRuleEnabled });
    const guest = node.attach(GUEST);
    Object.assign(guest.client.saved, { mark: 'shared', hasWritten: true });
    node.order(null);
    expect(stateOf(guest).ticket).toEqual(isRuleEnabled ? VOID_TICKET : null);
  });

  test('does not apply to a later client', async () => {
    const node = new Node();
    node.order(null);
    const { state } = node.boot(GUEST);
    await node.restart();
    expect([node.awaited, stateOf(node.attach(GUEST))]).toEqual([GUEST, state]);
  });

  test.each([
    [[null], false, VOID_TICKET],
    [[HOST], GUEST, { epoch: 1, count: 1 }],
    [[HOST, HOST], GUEST, VOID_TICKET],
  ])('applies after a restart: %j', async (targets, awaited, ticket) => {
    const node = new Node();
    node.boot(GUEST);
    await node.restart(() => targets.map((target) => node.order(target, { isMissed: true })));
    expect([node.awaited, stateOf(node.attach(GUEST)).ticket]).toEqual([awaited, ticket]);
  });
});

test('a process uses a volume from its first request until it loses the connection', () => {
  const node = new Node();
  const users = () => [GUEST, TOOL].filter((pid) => node.table.isUsedBy(DISK, pid));
  const connection = node.table.connect(DISK, connectionOf(GUEST));
  expect(users()).toEqual([]);
  connection.begin(true);
  expect(users()).toEqual([GUEST]);
  connection.depart(LOST);
  expect(users()).toEqual([]);
  node.table.connect(DISK, connectionOf(TOOL, { isResumed: true }));
  expect(users()).toEqual([TOOL]);
});

test('a process may open all its lost connections again', async () => {
  const node = new Node();
  for (const _ of [1, 2]) node.attach(GUEST);
  await node.restart();
  const reconnect = () => node.attach(GUEST) && node.table.isUsedBy(DISK, GUEST);
  expect([reconnect(), reconnect()]).toEqual([false, true]);
});

describe('a name that has passed to another volume', () => {
  const errorFor = (node: Node, pid: number, volume = SUCCESSOR, name = 'disk') =>
    node.table.reconnectError(volume, name, { isLocal: true, pid })?.message;

  function remove(node: Node): void {
    node.records.delete(DISK);
    node.table.remove(DISK);
  }

  test('is refused only to a running guest, also after a restart', async () => {
    const node = new Node();
    for (const pid of [GUEST, TOOL]) node.boot(pid).depart(LOST);
    expect(errorFor(node, GUEST, DISK)).toBeUndefined();
    remove(node);
    await node.restart();
    node.process.pass(2 * AWAIT_WRITER_MS);
    expect([errorFor(node, GUEST), node.table.awaitedVolumes()]).toEqual([expect.stringContaining('id:1 as'), []]);
    expect([errorFor(node, GUEST, SUCCESSOR, 'other'), errorFor(node, TOOL)]).toEqual([undefined, undefined]);
    node.machine.running.delete(GUEST);
    node.process.pass(250);
    await node.process.kill();
    expect(JSON.parse(readFileSync(`${node.machine.directory}/writers.json`, 'utf8')).clients).toEqual([]);
  });

  test.each([
    [0, -1],
    [AWAIT_WRITER_MS, 0],
  ])('fails the requests of a TCP client that returns within a day (%i ms)', (delayMs, resets) => {
    const node = new Node();
    node.boot(HOST).depart(LOST);
    remove(node);
    node.process.pass(delayMs);
    const resetsOf = (host: string) => stateOf(node.attach(host, {}, SUCCESSOR)).resets;
    expect([resetsOf(OTHER_HOST), resetsOf(HOST), resetsOf(HOST)]).toEqual([0, resets, 0]);
  });

  test.each([
    ['an empty directory', () => ({ directory: temporaryDirectory() })],
    ["the lost cluster's file", () => ({ copy: `${temporaryDirectory()}/writers.json` })],
  ])('is refused by a reinstalled node with %s, although the volume id is equal', async (_, change) => {
    const node = new Node();
    node.boot(GUEST);
    node.boot(OTHER_GUEST, { exportName: 'id:1' });
    node.boot(HOST, { exportName: 'pinned/id:1/first' });
    await node.restart(() => Object.assign(node.machine, { clusterId: 'second' }, change()));
    await node.restart();
    expect([errorFor(node, GUEST, DISK), node.awaited]).toEqual([expect.stringContaining('another cluster'), false]);
    expect(stateOf(node.attach(OTHER_GUEST, { exportName: 'id:1' }))).toMatchObject({ ticket: null, resets: -1 });
    expect(stateOf(node.attach(HOST, { exportName: 'pinned/id:1/second' })).resets).toBe(0);
    await node.restart(() => Object.assign(node.machine, { bootId: 'next' }));
    expect(errorFor(node, GUEST, DISK)).toBeUndefined();
  });
});

test('a connection encodes only a small part of a large table', async () => {
  const node = new Node();
  for (let each = 10; each < 1010; each++) {
    node.addVolume(id(each));
    node.attach(GUEST, { exportName: `id:${each}` }, id(each));
  }
  await node.boot(OTHER_GUEST).save();
  const stringify = vi.spyOn(JSON, 'stringify');
  onTestFinished(() => stringify.mockRestore());
  await node.boot(TOOL).save();
  expect(stringify.mock.results.reduce((sum, { value }) => sum + value.length, 0)).toBeLessThan(50_000);
  await node.restart();
  expect(node.table.awaitedVolumes()).toHaveLength(1001);
});
