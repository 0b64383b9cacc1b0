/** Records the operations to which the OSDs respond. Unlike their counters, this includes reads of missing objects. */
import { readFileSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { osdNumbers } from './cluster.ts';
import { callDaemon } from './counters.ts';

const RESPONSE = / --> .* osd_op_reply\(\d+ (\S+) \[(.*?)\] .* = (-?\d+)/g;

export interface TracedOperation {
  readonly object: string;
  /** As Ceph prints them, for example `read 0~4096`. */
  readonly steps: string;
  readonly result: number;
}

/** Returns the operations while `body` runs, by OSD. `body` can read those so far. */
export async function traceOsds(
  confFile: string,
  body: (read: () => Promise<TracedOperation[]>) => Promise<unknown>,
): Promise<TracedOperation[]> {
  const osds = osdNumbers(dirname(confFile));
  const logOf = (osd: number) => join(dirname(confFile), `log/osd.${osd}.log`);
  const setLevel = (level: string) =>
    Promise.all(
      osds.map((osd) => callDaemon(confFile, `osd.${osd}`, { prefix: 'config set', var: 'debug_ms', val: [level] })),
    );
  const starts = osds.map((osd) => statSync(logOf(osd)).size);
  const read = async () => {
    // The command has an empty response.
    await Promise.allSettled(osds.map((osd) => callDaemon(confFile, `osd.${osd}`, { prefix: 'log flush' })));
    const text = osds.map((osd) => readFileSync(logOf(osd)).toString('latin1', starts[osd])).join('');
    return Array.from(text.matchAll(RESPONSE), ([, object, steps, result]) => ({
      object: object!,
      steps: steps!,
      result: Number(result),
    }));
  };
  await setLevel('1');
  try {
    await body(read);
    return await read();
  } finally {
    await setLevel('0');
  }
}
