/** Builds and controls `osd-latency.c`, which delays the requests to an OSD. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { run } from '../../chaos/process/programs.ts';

export interface OsdLatency {
  /** The variables with which the OSD must start. */
  readonly environment: Readonly<Record<string, string>>;
  during<Result>(latencyMs: number, body: () => Promise<Result>): Promise<Result>;
}

export async function buildOsdLatency(directory: string): Promise<OsdLatency> {
  const [library, controlFile] = [join(directory, 'osd-latency.so'), join(directory, 'osd-latency')];
  await run('cc', ['-O2', '-Wall', '-shared', '-fPIC', '-o', library, join(import.meta.dirname, 'osd-latency.c')]);
  writeFileSync(controlFile, new Uint32Array(2));
  // The OSD maps the file, so it must not be truncated.
  const reset = (latencyMs: number) => writeFileSync(controlFile, Uint32Array.of(latencyMs * 1000, 0), { flag: 'r+' });
  return {
    environment: { LD_PRELOAD: library, OSD_LATENCY_FILE: controlFile },
    async during(latencyMs, body) {
      reset(latencyMs);
      try {
        const result = await body();
        if (readFileSync(controlFile).readUInt32LE(4) === 0)
          throw new Error('the OSD delayed no request; adapt osd-latency.c to this version of Ceph');
        return result;
      } finally {
        reset(0);
      }
    },
  };
}
