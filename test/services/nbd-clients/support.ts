/** A node's table of clients with its real file, and simulated processes. */
import { onTestFinished } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { type Log, nextTurn, silentLog, type VolumeId } from '../../../src/base/index.ts';
import type { NewConnection } from '../../../src/gateway/nbd/client-exports.ts';
import { ClientFile } from '../../../src/services/nbd-clients/client-file.ts';
import { ClientTable, type ClientTableOptions } from '../../../src/services/nbd-clients/client-table.ts';
import { NamedWriters } from '../../../src/services/nbd-clients/named-writers.ts';
import { temporaryDirectory } from '../../backup/support.ts';
import type { SlowCluster } from '../slow-cluster.ts';

/** Only the tool does not reconnect by itself. */
export const [GUEST, OTHER_GUEST, TOOL] = [100, 101, 200];
export const LOST = { isVoluntary: false, hasWritten: true };
export const CLOSED = { isVoluntary: true, hasSentDisconnect: true, hasWritten: true };

/** What outlives a data process. */
export function newMachine() {
  return {
    directory: temporaryDirectory(),
    copy: `${temporaryDirectory()}/writers.json`,
    bootId: 'boot',
    clusterId: 'first',
    log: silentLog as Log,
    /** The start times of the running processes. */
    running: new Map([GUEST, OTHER_GUEST, TOOL].map((pid) => [pid, '1'])),
  };
}

type Machine = ReturnType<typeof newMachine>;

let lastNumber = 0;

/** A number is the pid of a local client, and a string the host of a TCP client. */
export function connectionOf(from: number | string, changes: Partial<NewConnection> = {}): NewConnection {
  const peer =
    typeof from === 'number'
      ? { isLocal: true, pid: from, address: `n3/${++lastNumber}` }
      : { isLocal: false, pid: null, address: `${from}:${++lastNumber}` };
  return { peer, certificate: null, exportName: 'disk', isReadOnly: false, isResumed: false, ...changes };
}

export function newTable(
  machine: Machine,
  options: Pick<ClientTableOptions, 'recordOf'> & Partial<ClientTableOptions>,
) {
  const { running, copy } = machine;
  const clock = new ManualClock();
  const file = new ClientFile({ ...machine, copyPath: () => copy });
  let skippedMs = 0;
  let isDead = false;
  let writing = Promise.resolve();
  const nowMs = () => clock.nowMs() + skippedMs;
  const table = new ClientTable({
    storage: {
      read: () => file.read(),
      write(clients) {
        if (!isDead) writing = file.write(clients);
        return writing;
      },
    },
    processes: {
      exists: (pid) => running.has(pid),
      startOf: (pid) => running.get(pid) ?? null,
      reconnectsByItself: (pid) => pid !== TOOL,
    },
    newId: () => ++lastNumber,
    onRefused: () => undefined,
    clock: { nowMs, wallMs: nowMs, setTimer: clock.setTimer.bind(clock) },
    ...options,
  });
  /** Ends the process once its pending saves are complete. */
  const kill = async () => {
    for (let last: unknown; last !== writing; await nextTurn()) {
      last = writing;
      await writing;
    }
    isDead = true;
  };
  onTestFinished(kill);
  /** Skips most of the time, because hours of polls would take seconds. */
  const pass = (delayMs: number) => {
    skippedMs += Math.max(0, delayMs - 2000);
    clock.advance(Math.min(delayMs, 2000));
  };
  return { table, clock, kill, pass };
}

/** Starts a data process of n3. `resume` attaches the clients of its predecessor. */
export function startWriters(
  machine: Machine,
  { registry, commit, livenessOf }: Pick<SlowCluster, 'registry' | 'commit' | 'livenessOf'>,
  resume?: (table: ClientTable) => void,
) {
  const recordOf = (id: VolumeId) => registry.byId(id);
  const { table, clock, kill, pass } = newTable(machine, {
    recordOf,
    onNameChange: (id, link, event) => writers.update(id, link, event),
    hasStickyOpen: (id) => recordOf(id)?.hold?.holders.some(({ sticky }) => sticky) === true,
  });
  const writers: NamedWriters = new NamedWriters({
    node: 'n3',
    bootId: machine.bootId,
    clients: table,
    recordOf,
    livenessEpoch: () => livenessOf('n3').livenessEpoch,
    propose: async (command) => commit(command),
    clock,
    log: silentLog,
  });
  table.begin();
  resume?.(table);
  writers.begin([...registry.volumes()]);
  return { table, clock, kill, pass, writers };
}
