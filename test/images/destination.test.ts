/** An export must not replace a file with an image that a power failure could truncate. */

import { expect, it } from 'vitest';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import { openDestination } from '../../src/images/destination.ts';
import { traceFiles } from '../support/file-trace.ts';

it.each(['raw', 'qcow2'] as const)(
  'syncs a %s image before its rename, and its directory afterwards',
  async (format) => {
    const { root, trace } = await traceFiles();
    const options = { destination: `${root}/image`, format, inPlace: false, sizeBytes: 512, clock: new ManualClock() };
    const sink = await openDestination(options);
    if ('finish' in sink) await sink.finish(512);
    await sink.close();
    await sink.keep?.();
    expect(trace).toEqual(['sync data', 'rename image', 'sync .']);
  },
);
