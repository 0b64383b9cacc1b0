import { expect, it } from 'vitest';
import { findDriverProblem } from '../../../src/integrations/kubernetes/devices/kernel-driver.ts';

it.each([
  ['nbd', '5.14.0-427.el9.x86_64', '', null],
  ['nbd', '6.1-rc1', '/dev/fuse', null],
  ['nbd', '5.13.19', '', 'it needs Linux 5.14, but the host has 5.13.19'],
  ['nbd', '4.18.0-553.el8', '', 'it needs Linux 5.14, but the host has 4.18.0-553.el8'],
  ['nbd', '6.8.0', '/sys/module/nbd', 'Linux 6.8.0 cannot load the module nbd'],
  ['fuse', '4.18.0', '/sys/module/nbd', null],
  ['fuse', '6.8.0', '/dev/fuse', 'Linux 6.8.0 cannot load the module fuse'],
  ['fuse', '6.8.0', '/dev/loop-control', 'Linux 6.8.0 cannot load the module loop'],
] as const)("judges the driver %s on Linux %s without '%s'", (driver, release, missing, problem) => {
  expect(findDriverProblem(driver, { release, hasPath: (path) => path !== missing })).toBe(problem);
});
