/** A restriction of a grant ends the ownership, unless every node has confirmed it. */
import { expect, it } from 'vitest';
import { DISK, newSlowCluster } from '../slow-cluster.ts';

const client = 'host7';

async function setUp() {
  const cluster = await newSlowCluster();
  const { api, registry } = cluster;
  const grant = (fields = {}) => api('grantAccess', { name: 'disk', body: { client, ...fields } });
  await grant();
  await cluster.moveTo('n1');
  const { epoch } = registry.byId(DISK)!;
  return {
    ...cluster,
    grant,
    revoke: () => api('revokeAccess', { name: 'disk', client }),
    hasEnded: () => registry.byId(DISK)!.owner?.epoch !== epoch,
  };
}

it('keeps the ownership if all nodes confirm, or if the client loses no access to the volume', async () => {
  const { grant, revoke, failures, hasEnded } = await setUp();
  await revoke();
  failures.set('n3', 'timeout');
  await grant({ readOnly: true });
  await grant({ snapshots: true });
  expect((await grant()).warnings[0]).toContain('n3 did not confirm');
  expect(hasEnded()).toBe(false);
});

it.each(['revoke', 'grant'] as const)(
  '`%s` fails while the owner keeps the volume, and can be repeated',
  async (name) => {
    const { failures, hasEnded, [name]: restrict } = await setUp();
    failures.set('n1', 'timeout').set('n3', 'timeout');
    await expect(restrict({ readOnly: true })).rejects.toThrow('the change is committed, but node n1');
    failures.delete('n1');
    const outcome = await restrict({ readOnly: true }).catch((error) => error);
    expect(outcome).toMatchObject(name === 'revoke' ? { code: 'not-found' } : { readOnly: true });
    expect(hasEnded()).toBe(true);
  },
);

it('enforces a concurrent revocation before it reports that the grant is gone', async () => {
  const { start, hold, commit, time, failures, hasEnded } = await setUp();
  failures.set('n3', 'timeout');
  const holding = hold('propose revokeAccess');
  const outcome = start('revokeAccess', { name: 'disk', client }).catch((error) => error.code);
  const held = await holding;
  commit({ type: 'revokeAccess', id: DISK, client });
  held.deliver();
  expect([await time.until(outcome), hasEnded()]).toEqual(['not-found', true]);
});
