/** Cumulative counts of the work that a store has done for all its clients. */
import { existsSync, readFileSync, statSync } from 'node:fs';
import { connect } from 'node:net';
import { dirname, join } from 'node:path';
import { buffer } from 'node:stream/consumers';

export interface StoreCounts {
  readonly operations: number;
  readonly bytes: number;
}

const SECTOR_BYTES = 512;

/** Reads the OSD's admin socket directly, because the `ceph` command takes a third of a second to start. */
export async function countOsd(confFile: string): Promise<StoreCounts> {
  const socket = connect(join(dirname(confFile), 'run/ceph-osd.0.asok'));
  socket.write(`${JSON.stringify({ prefix: 'perf dump', logger: 'osd' })}\0`);
  // The response starts with its length in four bytes.
  const { osd } = JSON.parse((await buffer(socket)).toString('utf8', 4)) as {
    osd: { op: number; op_in_bytes: number; op_out_bytes: number };
  };
  return { operations: osd.op, bytes: osd.op_in_bytes + osd.op_out_bytes };
}

/** Counts the requests of the block device under a directory. The counts are NaN if it has none, as on tmpfs. */
export function countDevice(directory: string): StoreCounts {
  const { dev } = statSync(directory);
  const path = `/sys/dev/block/${(dev >> 8) & 0xfff}:${(dev & 0xff) | ((dev >> 12) & 0xfff00)}/stat`;
  const fields = existsSync(path) ? readFileSync(path, 'latin1').trim().split(/\s+/) : [];
  const field = (index: number) => Number(fields[index]);
  // Fields 0 and 4 count reads and writes, and 2 and 6 their sectors. A cache flush counts as a write.
  return { operations: field(0) + field(4), bytes: (field(2) + field(6)) * SECTOR_BYTES };
}
