/** A backup needs the very chunk that a removal frees, and either of them pauses or dies before any request. */
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { MemoryFiles, SteppedProcess } from '../../chaos/fixtures/memory-target.ts';
import { ChunkIndex } from '../../src/backup/chunks/chunk-index.ts';
import { BackupWriter } from '../../src/backup/create/writer.ts';
import { listBackups } from '../../src/backup/history/list.ts';
import { removeBackups } from '../../src/backup/prune/remove.ts';
import { listNames, sha256 } from '../../src/backup/target/format.ts';
import { removeAsReleased } from './released-prune.ts';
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
  const plan = { unchanged: new Map([[0, sha256(IMAGE)]]), changed: [] };
  const incremental = new SteppedProcess(files, (at) => new BackupWriter({ ...source, ...plan }, contextOf(at)).run());
  const batched = new SteppedProcess(files, async (at) => {
    const chunks = new ChunkIndex(at);
    await chunks.copiesOf(sha256(IMAGE));
    await new BackupWriter({ ...source, ...plan, base: oldId }, { ...contextOf(at), chunks }).run();
  });
  const released = new SteppedProcess(files, (at) => removeAsReleased([oldId], at, skewMs > 0));
  /** A backup must be complete as soon as it is listed, and listed as soon as it has succeeded. */
  const isIntact = async (state: MemoryFiles) => {
    const hasChunk = [...state.files.keys()].some((key) => key.startsWith('chunks/'));
    const isDone = backup.isDone || incremental.isDone || batched.isDone;
    if (hasChunk && !isDone) return true;
    const { backups } = await listBackups(contextOf(state.connect()));
    return isDone ? hasChunk && backups.some(({ id }) => id === source.header.id) : backups.length === 0;
  };
  const survives = async () => {
    const states = ['nothing', 'chunks', 'manifests', 'unconfirmed'].map((lost) => files.afterPowerFailure(lost));
    return (await Promise.all(states.map(isIntact))).every(Boolean);
  };
  return {
    files,
    id: source.header.id,
    backup,
    incremental,
    batched,
    released,
    removal: prune(oldId),
    prune,
    survives,
  };
}

type Run = ReturnType<typeof start>;

/** Each returns two processes that pause, and optionally a third that runs while they do. */
const SCENARIOS: Record<string, (run: Run) => Promise<SteppedProcess[]>> = {
  'a backup and then of a removal': async ({ backup, removal }) => [backup, removal],
  'a removal and then of a backup': async ({ backup, removal }) => [removal, backup],
  'a first backup and then of a prune': ({ backup, removal, prune }) => removal.advance().then(() => [backup, prune()]),
  'a removal and a backup that a prune overtakes': async (run) => [run.removal, run.incremental, run.prune()],
  'a backup with an older listing and then of a removal': async ({ batched, removal }) => [batched, removal],
  'a removal by 0.4.0 and then of a backup with an older listing': async ({ batched, released }) => [released, batched],
};

describe.each([0, YEAR_MS])('with a clock skew of %d ms', (skewMs) => {
  it.each(Object.entries(SCENARIOS))('survives every pause of %s', async (_, scenario) => {
    for (let first = 1, isFirstDone = false; !isFirstDone; first++) {
      for (let second = 1, isSecondDone = false; !isSecondDone; second++) {
        const run = start(skewMs);
        const processes = await scenario(run);
        const advance = async (process: SteppedProcess, requests?: number) => {
          await process.advance(requests);
          if (!(await run.survives())) expect.fail(`a chunk is lost with pauses after ${first} and ${second} requests`);
          return process.isDone;
        };
        isFirstDone = await advance(processes[0]!, first);
        isSecondDone = await advance(processes[1]!, second);
        for (const process of processes.length === 2 ? processes : processes.reverse()) await advance(process);
      }
    }
  });
});

it('survives two prunes in any order, and leaks nothing when they die', async () => {
  const steps = fc.array(fc.tuple(fc.nat(2), fc.nat(9)), { minLength: 8, maxLength: 20 });
  const property = fc.asyncProperty(steps, fc.constantFrom(0, YEAR_MS), async (schedule, skewMs) => {
    const { files, id, backup, removal, prune, survives } = start(skewMs);
    const processes = [backup, removal, prune()];
    for (const [which, requests] of schedule) {
      await processes[which]!.advance(requests);
      expect(await survives()).toBe(true);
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
