/** A recovery must not silently undo a command that ends a tenant's access. */
import { describe, expect, it } from 'vitest';
import { wait } from '../../chaos/sim/model/operations/maintenance.ts';
import { newestStoredState } from '../../chaos/sim/model/operations/stored-backups.ts';
import { setUp } from './lost-node.ts';

const ANNA = { account: 'demo', user: 'anna' };

describe.each([
  ['removeUser', ANNA],
  ['changeKey', { ...ANNA, body: {} }],
  ['purgeAccount', { account: 'demo', body: {} }],
  ['labelVolume', { name: 'disk', body: { 'archipelago/account': null } }],
  ['rotateSecret', {}],
  ['rotateS3Secret', {}],
] as const)('%s', (operation, input) => {
  it.each([false, true])('reaches the registry backup, or warns; the store refuses: %s', async (refuses) => {
    const { run, api } = await setUp();
    await api('addUser', { body: ANNA });
    await api('createVolume', { body: { name: 'disk', size: 512, labels: { 'archipelago/account': 'other' } } });
    await wait(run, 2);
    const before = await newestStoredState(run);
    run.cluster.faults.refusesBackups = refuses;
    const { warnings } = await api(operation, input as never);
    run.cluster.faults.refusesBackups = true;
    expect(warnings).toEqual(refuses ? [expect.stringContaining('would restore the access')] : undefined);
    expect((await newestStoredState(run))!.index > before!.index).toBe(!refuses);
  });
});

it('recovers a state with an unconfirmed grant on an unfinished import, which returns without it', async () => {
  const { api, record, beginImport, lose, adopt } = await setUp();
  await beginImport('disk');
  await api('grantAccess', { name: 'disk', body: { client: 'host', readOnly: false, snapshots: false } });
  await lose(undefined, 'missing');
  await adopt(true);
  expect(record('disk').access).toBeUndefined();
});
