/** The object gateway's V8 flags, in a process that allocates 256 MiB and retains little. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { OBJECT_NODE_FLAGS } from '../../src/daemon/flags.ts';

const PROGRAM = join(import.meta.dirname, '../support/fixtures/gateway-load.ts');

const peakMib = (load: string): number =>
  JSON.parse(execFileSync(process.execPath, [...OBJECT_NODE_FLAGS, PROGRAM, load], { encoding: 'utf8' }));

it('collects an old generation that grows only by promotion', () => {
  expect(peakMib('listings')).toBeLessThan(128);
});

it('frees the chunks of an upload before V8 reacts to their total size', () => {
  expect(peakMib('uploads')).toBeLessThan(24);
});
