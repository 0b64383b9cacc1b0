/** Runs before each test file: fixes the seed of fast-check, and hides this host's nodes, mapped volumes and login. */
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
for (const name of ['ARCHIPELAGO_SOCKET', 'ARCHIPELAGO_PROXY', 'ST_AUTH', 'ST_USER', 'ST_KEY'])
  delete process.env[name];
process.env['ARCHIPELAGO_LOGIN_FILE'] = join(nowhere, 'login.json');
process.env['ARCHIPELAGO_RUN_DIR'] = nowhere;
process.env['ARCHIPELAGO_MAPPED'] = join(nowhere, 'mapped');

// The next file may run in the same process.
afterAll(() => {
  vi.restoreAllMocks().unstubAllEnvs().unstubAllGlobals().useRealTimers();
});
