/** A backup needs the very chunk that a removal frees, and either of them pauses or dies before any request. */
import fc from 'fast-check';
import { expect, it } from 'vitest';
import { listNames } from '../../src/backup/format.ts';
import { removeBackups } from '../../src/backup/remove.ts';
import { BackupWriter } from '../../src/backup/writer.ts';
import { MemoryFiles, SteppedProcess } from './memory-target.ts';
import { backUp, contextOf, restoresAs, sourceOf } from './support.ts';

const IMAGE = Buffer.alloc(512, 7);
/** With this clock, a prune takes every running backup for dead. */
const YEAR_MS = 365 * 86_400_000;

const initial = new MemoryFiles();
const oldId = await backUp(initial.connect(), IMAGE);

function start(skewMs: number) {
  const files = new MemoryFiles(initial.files);
  const source = sourceOf(IMAGE);
  const prune = (...ids: string[]) => new SteppedProcess(files, (at) => removeBackups(ids, contextOf(at, skewMs)));
  const backup = new SteppedProcess(files, (target) => new BackupWriter(source, contextOf(target)).run());
  /** With a correct clock, a backup must be complete as soon as it is listed. */
  const isIntact = (state = files) => {
    const has = (prefix: string) => [...state.files.keys()].some((key) => key.startsWith(prefix));
    if (backup.isDone) return has(`manifests/${source.header.id}`) && has('chunks/');
    return has('chunks/') || !has(skewMs === 0 ? 'manifests/' : `manifests/${oldId}`);
  };
  const survives = () => isIntact() && ['chunks', 'manifests'].every((lost) => isIntact(files.afterPowerFailure(lost)));
  return { files, id: source.header.id, backup, removal: prune(oldId), prune, survives };
}

it.each([
  ['backup', 'removal', 0],
  ['removal', 'backup', 0],
  ['backup', 'removal', YEAR_MS],
  ['removal', 'backup', YEAR_MS],
] as const)('survives every pause of the %s and then of the %s, with a skew of %d ms', async (one, other, skewMs) => {
  for (let first = 1, isFirstDone = false; !isFirstDone; first++) {
    for (let second = 1, isSecondDone = false; !isSecondDone; second++) {
      const run = start(skewMs);
      const advance = async (process: SteppedProcess, requests?: number) => {
        await process.advance(requests);
        if (!run.survives()) expect.fail(`a chunk is lost with pauses after ${first} and ${second} requests`);
        return process.isDone;
      };
      isFirstDone = await advance(run[one], first);
      isSecondDone = await advance(run[other], second);
      await advance(run[one]);
      await advance(run[other]);
    }
  }
});

it('survives two prunes in any order, and leaks nothing when they die', async () => {
  const steps = fc.array(fc.tuple(fc.nat(2), fc.nat(9)), { minLength: 8, maxLength: 20 });
  const property = fc.asyncProperty(steps, fc.constantFrom(0, YEAR_MS), async (schedule, skewMs) => {
    const { files, id, backup, removal, prune, survives } = start(skewMs);
    const processes = [backup, removal, prune()];
    for (const [which, requests] of schedule) {
      await processes[which]!.advance(requests);
      expect(survives()).toBe(true);
    }
    await backup.advance();
    await removal.advance();
    const target = files.connect();
    expect(await restoresAs(target, id, IMAGE)).toBe(true);
    await removeBackups(await listNames(target, 'manifests'), contextOf(target));
    expect([...files.files.keys()]).toEqual(['archipelago-backups.json']);
  });
  await fc.assert(property, { numRuns: 200 });
});

it('survives a paused prune whose deletion list a second prune has removed', async () => {
  for (let requests = 1, isDone = false; !isDone; requests++) {
    const { backup, removal, prune, survives } = start(0);
    await removal.advance(requests);
    isDone = removal.isDone;
    for (const process of [prune(), backup, removal]) await process.advance();
    expect(survives()).toBe(true);
  }
});
