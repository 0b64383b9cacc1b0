/** Reads the kernel's table of TCP connections, because Node has neither TCP_INFO nor TCP_USER_TIMEOUT (ADR 10). */
import { readlinkSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { CoalescedRuns, isSystemError } from '../../base/index.ts';
import type { SocketHandle } from './adopt.ts';

const RETRANSMISSION_TIMER = '01:';

export interface TcpState {
  /** The number of consecutive unacknowledged retransmissions and zero-window probes. */
  readonly attempts: number;
  /** True if data was sent and is not acknowledged. Data that waits for the peer's receive window does not count. */
  readonly hasDataInFlight: boolean;
}

let states: Map<string, TcpState> | null = null;

const reads = new CoalescedRuns(async () => {
  const tables = await Promise.all(['tcp', 'tcp6'].map(readTable));
  states = tables.includes(null) ? null : new Map(parseTable(tables.join('\n')));
});

function readTable(name: string): Promise<string | null> {
  // `tcp6` is missing without IPv6, and a sandbox may hide both files for good.
  return readFile(`/proc/self/net/${name}`, 'latin1').catch((error: unknown) =>
    isSystemError(error, 'ENOENT', 'EACCES', 'EPERM') ? '' : null,
  );
}

/** Returns the connections by socket inode, or null if this read has failed. Concurrent callers share a read. */
export async function readTcpTable(): Promise<ReadonlyMap<string, TcpState> | null> {
  await reads.run();
  return states;
}

function* parseTable(table: string): Generator<[string, TcpState]> {
  for (const line of table.split('\n')) {
    const [, , , , , timer = '', retransmits = '', , probes, inode = ''] = line.trim().split(/\s+/);
    if (!/^\d+$/.test(inode)) continue;
    const attempts = Number.parseInt(retransmits, 16) + Number(probes);
    yield [inode, { attempts, hasDataInFlight: timer.startsWith(RETRANSMISSION_TIMER) }];
  }
}

/** Returns null if the socket is closed, or Node does not expose its file descriptor. */
export function inodeOf(handle: SocketHandle | null): string | null {
  const fd = handle?.fd ?? -1;
  return fd < 0 ? null : (/\[(\d+)\]/.exec(readlinkSync(`/proc/self/fd/${fd}`))?.[1] ?? null);
}
