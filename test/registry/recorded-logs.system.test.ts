/**
 * The apply rules of each released level are a stored format: a node replays old entries, and must reach the state that
 * their release did. `test/releases/README.md` describes the recordings.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { brotliDecompressSync } from 'node:zlib';
import { expect, it } from 'vitest';
import { LATEST_LEVEL, versionOf } from '../../src/registry/levels.ts';
import { Registry } from '../../src/registry/registry.ts';
import { type Applied, applyLogs } from '../support/apply-logs.ts';
import { neverSucceeding } from './random-logs.ts';

const RELEASED_LEVELS = Array.from({ length: LATEST_LEVEL - 1 }, (_, at) => at + 1);

it.each(RELEASED_LEVELS)('applies the recorded logs of level %i as their release did', (level) => {
  const file = join(import.meta.dirname, '../releases', versionOf(level), 'raft-logs.json.br');
  const { logs, applied }: { logs: string[][]; applied: Applied[][] } = JSON.parse(
    String(brotliDecompressSync(readFileSync(file))),
  );
  expect(neverSucceeding(level, logs, applied)).toEqual([]);
  const ours = applyLogs(() => new Registry(), logs);
  for (const [at, log] of logs.entries()) {
    for (const [index, command] of log.entries())
      expect(ours[at]![index], `log ${at}, entry ${index}: ${atob(command)}`).toEqual(applied[at]![index]);
  }
});
