/**
 * Until the level is raised, this version and the previous one must apply every entry with byte-identical results.
 * Otherwise their states would diverge.
 */
import { join } from 'node:path';
import fc from 'fast-check';
import { expect } from 'vitest';
import { run } from '../../chaos/process/programs.ts';
import { previousRelease } from '../../chaos/process/released.ts';
import { encodeCommand } from '../../src/registry/codec.ts';
import { type Command, levelOf } from '../../src/registry/commands.ts';
import { Registry } from '../../src/registry/registry.ts';
import { applyLogs } from '../support/apply-logs.ts';
import { anyCommand, commandFor, type Intent, intents } from './arbitrary.ts';

const LOGS = 200;

const base64 = (command: Command) => Buffer.from(encodeCommand(command)).toString('base64');

/** Plausible commands for a cluster at this level, mixed with arbitrary ones. */
function logOf(level: number, meant: readonly Intent[], strange: readonly Command[]): string[] {
  const registry = new Registry();
  const log: string[] = [];
  const add = (command: Command) => {
    registry.apply(encodeCommand(command), log.length + 1, 1);
    log.push(base64(command));
  };
  if (level > 1) add({ type: 'raiseLevel', level });
  for (const [at, intent] of meant.entries()) {
    for (const command of [commandFor(intent, registry), strange[at]]) {
      if (command !== undefined && command.type !== 'raiseLevel' && levelOf(command) <= level) add(command);
    }
  }
  return log;
}

/** Applies random logs at `level` in this version, and in the previous release. */
export async function expectEqualRegistries(level: number): Promise<void> {
  const earlier = join(await previousRelease(), 'src/registry/registry.ts');
  const logs = fc
    .sample(fc.tuple(intents, fc.array(anyCommand, { maxLength: 30 })), { numRuns: LOGS })
    .map(([meant, strange]) => logOf(level, meant, strange));
  const theirs = JSON.parse(
    await run(process.execPath, [join(import.meta.dirname, '../support/fixtures/apply-logs.ts'), earlier], {
      input: JSON.stringify(logs),
    }),
  );
  const ours = applyLogs(() => new Registry(), logs);
  for (const [at, log] of logs.entries()) {
    for (const [index, command] of log.entries()) {
      expect(ours[at]?.[index], `log ${at}, entry ${index}: ${Buffer.from(command, 'base64')}`).toEqual(
        theirs[at][index],
      );
    }
  }
}
