import { expect, it } from 'vitest';
import { checkHostLoss } from '../../../src/setup/doctor/host-loss-check.ts';

const remedies = { command: (args: string) => args };

/** Each word of `layout` is the host of a node. A learner's ends with `?`. */
function nodesOn(layout: string) {
  return layout.split(' ').map((word, place) => ({
    name: `n${place + 1}`,
    role: word.endsWith('?') ? ('learner' as const) : ('voter' as const),
    addresses: [`/ip4/127.0.0.1/tcp/${place}`, `/dns/${word.replace('?', '')}/tcp/${place}`],
  }));
}

it.each([
  ['a', 'n1', /^note All nodes/],
  ['localhost 127.0.0.2 localhost', 'n1', /^note All nodes/],
  ['a b?', 'n2', /^warning .* host of n1 .* 1 of 1 votes/],
  ['a b', 'n1', /^warning .* 1 of 2 votes/],
  ['a b b c?', 'n1', /^warning .* host of n2, n3 .* 2 of 3 votes/],
  ['a b c', 'n1 n3', /^warning .* host of n1, n3 /],
  ['a b c a?', 'n1 n4', /^$/],
  ['a a b b c', 'n5', /^$/],
])('rates nodes on the hosts %s, seen from %s', (layout, local, expected) => {
  const nodes = nodesOn(layout);
  const findings = checkHostLoss(nodes, nodes, local.split(' '), remedies);
  expect(findings.map(({ severity, finding }) => `${severity} ${finding}`).join()).toMatch(expected);
});

it('does not warn without the addresses of the nodes', () => {
  expect(checkHostLoss(nodesOn('a a?'), undefined, ['n1'], remedies)).toMatchObject([{ severity: 'note' }]);
  expect(checkHostLoss(nodesOn('a b c'), undefined, ['n1'], remedies)).toEqual([]);
});
