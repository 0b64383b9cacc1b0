/** Runs before each test file: fixes the seed of fast-check, and hides any node or mapped volume that this host has. */
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import fc from 'fast-check';
import { afterAll, vi } from 'vitest';
import './equal-bytes.ts';
import { SEED } from './seed.ts';

fc.configureGlobal({ seed: SEED });

// Stripping types keeps all positions, so looking for source maps would only slow down each stack trace.
process.setSourceMapsEnabled(false);

const nowhere = join(tmpdir(), `archipelago-none-${process.pid}`);
delete process.env['ARCHIPELAGO_SOCKET'];
process.env['ARCHIPELAGO_RUN_DIR'] = nowhere;
process.env['ARCHIPELAGO_MAPPED'] = join(nowhere, 'mapped');

// The next file may run in the same process.
afterAll(() => {
  vi.restoreAllMocks().unstubAllEnvs().unstubAllGlobals().useRealTimers();
});
