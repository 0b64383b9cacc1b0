/** A copy whose source is unchanged has the data of the newer backup only if it was not written. */
import { expect, it } from 'vitest';
import type { PresentVolume } from '../../../src/api/volumes/descriptions.ts';
import type { ClusterContext } from '../../../src/backup/context.ts';
import type { OlderCopyPolicy } from '../../../src/backup/core/older-copies.ts';
import { planRestore } from '../../../src/backup/volumes/plan.ts';
import { REPLACED_LABEL } from '../../../src/base/index.ts';
import { at, siteTarget, volume } from '../site/support.ts';

type Case = OlderCopyPolicy & {
  isWritten?: boolean;
  isRepeated?: boolean;
  clients?: number;
  labels?: Record<string, string>;
};

async function plan({ isWritten, isRepeated, clients = 0, labels = {}, ...policy }: Case) {
  const target = siteTarget();
  const [first, second] = [
    await target.store(1, 1, { snapshotId: '2' }),
    await target.store(2, 1, { snapshotId: '3' }),
  ];
  const restoredFrom = { clusterId: 'c', id: '1', backup: first };
  const request = async (route: string, input?: { query: { after?: string; copiesOf?: string } }) => {
    if (route === 'identity') return { clusterId: 'own' };
    if (route === 'volumeInfo') return { clients };
    const known = input!.query.copiesOf === 'c' && { isWritten };
    const restoredState = { snapshotAt: at(1.25), isPromoted: false, ...known };
    const name = REPLACED_LABEL in labels ? 'aside' : 'v1';
    const copy: PresentVolume = { ...volume(100, { name, restoredFrom, labels }), restoredState };
    return input!.query.after === undefined ? [copy] : [];
  };
  const items = [{ backup: isRepeated ? first : second, description: volume(1) }];
  const context = { ...target.context, client: { request } } as ClusterContext;
  const { results, setAside } = await planRestore({ clusterId: 'c', items, ...policy }, context);
  return { ...results[0]!, setsAside: setAside.length > 0 };
}

const withOwnTime = (note: string) => ({
  ...{ state: 'present', setsAside: false, snapshotAt: at(1.25) },
  warnings: [expect.stringContaining(note)],
});

it('reports an unwritten copy as present', async () => {
  expect(await plan({ isWritten: false, olderCopies: 'replace' })).toMatchObject({ state: 'present', warnings: [] });
});

it('takes a written copy for an older one', async () => {
  const problem = expect.stringContaining('with later writes');
  expect(await plan({ isWritten: true })).toMatchObject({ state: 'conflict', problem });
  expect(await plan({ isWritten: true, olderCopies: 'replace' })).toMatchObject({ state: 'planned', setsAside: true });
  expect(await plan({ isWritten: true, olderCopies: 'keep' })).toMatchObject(withOwnTime('with later writes'));
});

it('plans no replacement of an older copy that has a client', async () => {
  expect(await plan({ isWritten: true, olderCopies: 'replace', clients: 1 })).toMatchObject({
    ...{ state: 'conflict', setsAside: false },
    problem: expect.stringContaining('1 attached client'),
  });
});

it('keeps the writes on top of the chosen backup, and reports them', async () => {
  const repeated = await plan({ isWritten: true, isRepeated: true, olderCopies: 'replace' });
  expect(repeated).toMatchObject(withOwnTime('with later writes'));
});

it('does not take unknown writes for none', async () => {
  expect(await plan({})).toMatchObject(withOwnTime('unknown'));
  expect(await plan({ olderCopies: 'replace' })).toMatchObject({ state: 'planned', setsAside: true });
  expect(await plan({ labels: { [REPLACED_LABEL]: 'c-1' } })).toMatchObject({ state: 'planned' });
});
