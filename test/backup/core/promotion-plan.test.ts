/** Two replicas of one promotion can want the same disk or account. */
import { expect, it } from 'vitest';
import { planPromotion, type ReplicaFacts } from '../../../src/backup/core/promotion-plan.ts';
import { ACCOUNT_LABEL, GANETI_LABEL } from '../../../src/base/index.ts';

const replica = (name: string, facts: Partial<ReplicaFacts>): ReplicaFacts => ({
  ...{
    name,
    labels: {},
    isPromoted: false,
    obstacle: null,
    replaced: [],
    reservation: null,
    tenant: null,
    grantees: [],
  },
  ...facts,
});
const labelsOf = (...replicas: ReplicaFacts[]) => planPromotion({ replicas, volumes: [] }).map(({ labels }) => labels);

it('gives a Ganeti disk to one volume', () => {
  const labels = { [GANETI_LABEL]: 'disk' };
  expect(labelsOf(replica('a', { labels }), replica('b', { labels }))).toEqual([labels, {}]);
});

it('gives an account to one tenant, and prefers the one that has it', () => {
  const labels = { [ACCOUNT_LABEL]: 'anna' };
  const of = (accountId: string, state: 'same' | 'vacant') =>
    replica(accountId, { labels, tenant: { accountId, state } });
  expect(labelsOf(of('x', 'vacant'), of('y', 'vacant'))).toEqual([labels, {}]);
  expect(labelsOf(of('x', 'vacant'), of('y', 'same'))).toEqual([{}, labels]);
});

it('frees all names first, because the source may have exchanged them', () => {
  const [a, b] = ['a', 'b'].map((name) => ({ id: name, name, labels: {}, newName: `${name}-old`, obstacle: null }));
  const replicas = [replica('a', { replaced: [b!] }), replica('b', { replaced: [a!] })];
  expect(planPromotion({ replicas, volumes: [a!, b!] })).toMatchObject([{ state: 'planned' }, { state: 'planned' }]);
  const volumes = [a!, b!, { name: 'a-old', labels: {} }];
  expect(planPromotion({ replicas, volumes })).toMatchObject([
    { state: 'conflict' },
    { state: 'conflict', setAside: [] },
  ]);
});
