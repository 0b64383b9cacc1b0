/** The sequence of a run, whatever executes its steps. */
import { expect, it } from 'vitest';
import { Host } from '../../../chaos/sim/host.ts';
import { Time } from '../../../chaos/sim/model/cluster/time.ts';
import { driveRun, pendingGroup } from '../../../src/backup/site/driver.ts';
import { ArchipelagoError, type ErrorCode } from '../../../src/base/index.ts';

it('retries after a takeover, repeats a group without a removed member, and finishes despite a failure', async () => {
  const time = new Time();
  const codes: Record<string, ErrorCode[]> = { a: ['stale-epoch', 'timeout'], b: ['io-error'], d: ['not-found'] };
  const groups = [['a'], ['b'], ['c', 'd']].map(pendingGroup);
  const steps: string[] = [];
  const run = driveRun<string>({
    clock: new Host('leader', time.scheduler, 1, () => undefined).clock,
    signal: new AbortController().signal,
    parallel: 1,
    groups,
    async writeCatalog(step) {
      steps.push(step);
      return [];
    },
    async backUp(members) {
      steps.push(members.join(''));
      const errors = members.map((name) => codes[name]?.shift());
      return errors.map((code) => (code ? new ArchipelagoError(code, code).toBody() : null));
    },
    existing: (members) => members.filter((name) => name !== 'd'),
  });
  expect(await time.until(run)).toEqual([]);
  expect(steps.join(' ')).toBe('beginCatalog a b cd c a a finishCatalog');
  expect(groups.map(({ members, state }) => `${members} ${state}`)).toEqual(['a stored', 'b failed', 'c stored']);
});
