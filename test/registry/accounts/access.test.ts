/** The commands for the grants of NBD clients. */
import { expect, test } from 'vitest';
import { adoptedRecord } from '../../../src/recovery/fates/adopted-record.ts';
import { cluster, ownedByA, volumeId } from '../../volume/ownership-support.ts';

const grant = (client: string, fields = {}, id = volumeId()) =>
  cluster.apply<'grantAccess'>({
    type: 'grantAccess',
    id,
    grant: { client, readOnly: false, snapshots: false, ...fields },
  });

test('a volume has at most 64 grants, and one for each client', async () => {
  await ownedByA();
  for (let number = 0; number < 64; number++) grant(`host${number}`);
  expect(() => grant('another')).toThrow('maximum of 64');
  const { access } = grant('host0', { readOnly: true });
  expect([access?.length, access?.[0]]).toEqual([64, { client: 'host0', readOnly: true, snapshots: false }]);
});

test('snapshots and adopted volumes inherit no grant, and a grant on a snapshot is read-only', async () => {
  await ownedByA();
  expect(adoptedRecord(grant('host'))).not.toHaveProperty('access');
  const { id, access } = await cluster.until(cluster.node('a').volumes.snapshot(volumeId(), 's'));
  expect(access).toBeUndefined();
  expect(() => grant('host', { snapshots: true }, id)).toThrow('has no snapshots');
  expect(grant('host', {}, id).access).toMatchObject([{ readOnly: true }]);
  const revoke = () => cluster.apply({ type: 'revokeAccess', id, client: 'host' });
  expect(revoke()).not.toHaveProperty('access');
  expect(revoke).toThrow('has no access grant');
});
