/** The work that the OSDs have done for all their clients, and the space that they have allocated. */
import { connect } from 'node:net';
import { dirname, join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { eventually } from '../process/wait.ts';
import { ceph, osdNumbers } from './cluster.ts';

const TIMEOUT_MS = 30_000;

/** Sends a command to the monitor, and returns the parsed response. */
type MonitorQuery = (command: { readonly prefix: string } & Record<string, string | number>) => Promise<unknown>;

/** Uses a daemon's admin socket directly, because the `ceph` command takes a third of a second to start. */
export async function callDaemon<Response>(
  confFile: string,
  daemon: `osd.${number}` | 'mon.a',
  command: object,
): Promise<Response> {
  const socket = connect(join(dirname(confFile), `run/ceph-${daemon}.asok`));
  socket.setTimeout(TIMEOUT_MS, () => socket.destroy(new Error(`${daemon} does not respond`)));
  socket.write(`${JSON.stringify(command)}\0`);
  // The response starts with its length in four bytes.
  return JSON.parse((await buffer(socket)).toString('utf8', 4)) as Response;
}

/** Counts each operation at its primary OSD, except reads of missing objects. The counts restart with the OSD. */
export async function countOsds(confFile: string): Promise<{ operations: number; bytes: number }> {
  type Counters = { osd: { op: number; op_in_bytes: number; op_out_bytes: number } };
  const totals = { operations: 0, bytes: 0 };
  for (const number of osdNumbers(dirname(confFile))) {
    const { osd } = await callDaemon<Counters>(confFile, `osd.${number}`, { prefix: 'perf dump', logger: 'osd' });
    totals.operations += osd.op;
    totals.bytes += osd.op_in_bytes + osd.op_out_bytes;
  }
  return totals;
}

/** Returns BlueStore's allocations by pool, for all replicas and without its own database. It needs a manager. */
export async function measurePoolBytes(confFile: string, query = queryWithCli(confFile)): Promise<Map<string, number>> {
  const publishStatistics = async (osd: number) => {
    const report = await callDaemon<number>(confFile, `osd.${osd}`, { prefix: 'flush_pg_stats' });
    // With the format `json`, the monitor's response is empty.
    const command = { prefix: 'osd last-stat-seq', id: osd, format: 'plain' };
    const hasArrived = async () => Number(await query(command)) >= report;
    await eventually(`the monitor has the statistics of OSD ${osd}`, hasArrived);
  };
  await Promise.all(osdNumbers(dirname(confFile)).map(publishStatistics));
  const { pools } = (await query({ prefix: 'df', detail: 'detail' })) as {
    pools: { name: string; stats: { data_bytes_used: number } }[];
  };
  return new Map(pools.map(({ name, stats }) => [name, stats.data_bytes_used]));
}

function queryWithCli(confFile: string): MonitorQuery {
  return async ({ prefix, format = 'json', ...rest }) =>
    JSON.parse(await ceph(confFile, ...prefix.split(' '), ...Object.values(rest).map(String), `--format=${format}`));
}
