/** Counts the operations of each client process. The OSDs' counters have no clients, and omit missing objects. */
import { appendFileSync, mkdirSync, readdirSync, readFileSync, truncateSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { ceph } from './cluster.ts';

const SENT_OPERATION = / -- osd_op\(.*/g;

export interface ClientOperations {
  readonly pid: number;
  readonly reads: number;
  readonly writes: number;
}

const logDirectoryOf = (confFile: string) => join(dirname(confFile), 'log/clients');

/** Gives its own log to each process that connects from now on. Only those processes are counted. */
export function separateClientLogs(confFile: string): void {
  mkdirSync(logDirectoryOf(confFile));
  appendFileSync(confFile, `[client]\nlog file = ${logDirectoryOf(confFile)}/$pid\n`);
}

/** Makes librados log its messages during `work`, and returns the processes that have sent an operation. */
export async function countClientOperations(
  confFile: string,
  work: () => Promise<unknown>,
): Promise<ClientOperations[]> {
  const directory = logDirectoryOf(confFile);
  const setLogLevel = (level: number) => ceph(confFile, 'config', 'set', 'client', 'debug_ms', String(level));
  await setLogLevel(1);
  for (const pid of readdirSync(directory)) truncateSync(join(directory, pid));
  try {
    await work();
  } finally {
    await setLogLevel(0);
  }
  return readdirSync(directory).flatMap((pid) => {
    const sent = readFileSync(join(directory, pid), 'latin1').match(SENT_OPERATION);
    if (sent === null) return [];
    const writes = sent.filter((line) => line.includes('+write')).length;
    return { pid: Number(pid), reads: sent.length - writes, writes };
  });
}
