import { expect, it } from 'vitest';
import { checkNfsNeighbors, checkNfsOptions } from '../../../src/setup/doctor/nfs-checks.ts';

const UNCACHED = 'acregmin=0,acregmax=0,acdirmin=0,acdirmax=0';
const UNSHARED = 'warning holds a store without `store.sharedDirectory`';

it.each([
  [`vers=4.2,${UNCACHED},hard,noac,lookupcache=none`, true, []],
  [`vers=3,${UNCACHED},hard,lookupcache=none`, true, []],
  [`vers=4.0,${UNCACHED},hard,lookupcache=none`, true, ['warning uses NFS 4.0']],
  [`vers=4.1,${UNCACHED},hard,lookupcache=pos`, true, ['error lacks `lookupcache=none`']],
  [`vers=4.1,${UNCACHED},hard,softreval,lookupcache=none`, true, ['error has `softreval`']],
  ['vers=4.2,acregmin=0,acregmax=0,hard,lookupcache=none', true, ['error lacks `noac`']],
  ['vers=4.2,hard', false, [UNSHARED]],
  ['vers=4.2,softerr,softreval', false, ['error has `softerr` instead of `hard`', UNSHARED]],
])('judges the options %s, shared: %s', (options, isShared, expected) => {
  const findings = checkNfsOptions({ path: '/mnt', superOptions: options.split(',') }, isShared);
  const texts = findings.map(({ severity, finding }) => finding.replace('The NFS mount /mnt', severity).slice(0, -1));
  expect(texts).toEqual(expected);
});

it('warns of several nodes on one NFS client', () => {
  expect(checkNfsNeighbors({ path: '/mnt' }, 1)).toEqual([]);
  expect(checkNfsNeighbors({ path: '/mnt' }, 2)).toMatchObject([{ severity: 'warning' }]);
});
