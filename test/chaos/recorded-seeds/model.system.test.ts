/**
 * The model scenario at fixed seeds: clean runs, each planted bug at its recorded seed, and the report of a failure.
 */
import { expect, it, onTestFinished } from 'vitest';
import { BUGS } from '../../../chaos/sim/model/bugs.ts';
import { MODEL } from '../../../chaos/sim/model/scenario.ts';
import { runSeed } from '../../../chaos/sim/scenario.ts';
import { longOnly } from '../../support/long-only.ts';
import { itCatchesBugsAtRecordedSeeds, itRunsClean, seedRange, sumCleanRuns } from '../seeds.ts';

const EVENTS = [
  ...['write', 'snapshot', 'clone', 'revert', 'grow', 'shrink', 'rename', 'label', 'remove'],
  ...[
    'upload',
    'copy',
    'post',
    'delete',
    'bulk delete',
    'delayed request',
    'retried request',
    'clone from object',
    'snapshot to object',
  ],
  ...[
    'add user',
    'change key',
    'remove user',
    'purge account',
    'rotate secret',
    'drain',
    'gc run that deleted something',
  ],
  ...[
    'lost majority',
    'all nodes lost',
    'cluster restore with a file',
    'cluster restore from the store',
    'lost again before gc adopt',
  ],
  ...[
    'missing registry backup',
    'damaged registry backup',
    'store refuses registry backups',
    'a newer registry backup turns up',
  ],
  ...[
    'clients attach before gc adopt',
    'interrupted gc adopt',
    'gc adopt --i-accept-loss',
    'volume found by its log',
    'volume accept',
  ],
  ...['abandoned backup', 'scrub that verified data'],
  ...['upload part', 'complete multipart upload'],
  ...['missing log', 'damaged journal', 'damaged log header', 'store is full'],
  ...[
    'objects check',
    'objects repair of a sound index',
    'lost index page',
    'lost index header',
    'objects repair that rewrote the index',
  ],
  ...['account create without --reuse', 'account create for lost users', 'purge account without users'],
];

longOnly(it)('fixed seeds agree with the model, and every kind of operation and disaster occurs', async () => {
  // Few runs restore without a file, accept a doubtful volume, or lose users.
  const counts = await sumCleanRuns(MODEL, [...seedRange(1, 25), 28, 43, 65, 82, 88]);
  expect(EVENTS.filter((event) => !counts.has(event))).toEqual([]);
});

it('a volume that was found by its log does not read as empty once that log is gone', async () => {
  expect((await runSeed(MODEL, 222_719_865, null)).failure?.text).toBeUndefined();
});

it('an adoption applies the users of a newer backup after a recovery on a full store', async () => {
  expect((await runSeed(MODEL, 332_380_542, null)).failure?.text).toBeUndefined();
});

// A recovery brings back a removed clone that was found by its log.
itRunsClean(MODEL, [700_353_755]);

// A drained node acquired the object index, because the other node had not applied its adoption yet.
itRunsClean(MODEL, [35]);

// The recovered log has the rename of a volume, but not the departure of its guest.
itRunsClean(MODEL, [887_223_601]);

// The lost response of an upload was a refusal for an old epoch, so its retry follows the other request.
itRunsClean(MODEL, [2_701_060_414]);

itCatchesBugsAtRecordedSeeds(MODEL);

longOnly(it)('a failure is reported with the few steps that lead to it', async () => {
  const { plant, seed } = BUGS.find(({ name }) => name === 'bulk-delete-has-no-receipt')!;
  onTestFinished(plant());
  const { failure } = await runSeed(MODEL, seed, null);
  expect(failure?.text).toMatch(/^violation found by exactly-once.* retried request bulk delete .*meanwhile: /s);
  expect(failure?.text.split('\n').length).toBeLessThan(30);
});
