import { expect, it } from 'vitest';
import {
  type AttachedVolume,
  conflictingClients,
  type MapPurpose,
  mayBeDisplaced,
} from '../../../src/integrations/host-device/other-writers.ts';

const GUEST = { node: 'n2', isDevice: false, readOnly: false };
const DEVICE = { node: 'n1', isDevice: true, readOnly: false, pid: 7 };
const ALL: MapPurpose[] = ['device', 'incoming', 'mount'];

interface Situation {
  readonly attached: object[];
  readonly hold?: object;
  readonly manyWriters?: true;
  readonly helperPid?: number;
}

it.each<[string, Situation, MapPurpose[]]>([
  ['a guest', { attached: [GUEST] }, ['device', 'mount']],
  ['a client of a 0.7.0 node', { attached: [{ node: 'n2' }] }, ['device', 'mount']],
  ['a reader', { attached: [{ ...GUEST, readOnly: true }] }, []],
  ['a refused guest', { attached: [{ ...GUEST, standing: 'refused' }] }, []],
  ['a guest of a fenced node', { attached: [GUEST], hold: { fenced: ['n2'] } }, []],
  ['a guest with a shared open', { attached: [GUEST], hold: { mode: 'shared' } }, ['mount']],
  ['one of many writers', { attached: [GUEST], manyWriters: true }, ['mount']],
  ['its own device', { attached: [DEVICE], helperPid: 7 }, []],
  ['its own device, whose helper has another pid', { attached: [DEVICE], helperPid: 8 }, []],
  ['its own device at a 0.7.0 node', { attached: [{ node: 'n1' }], helperPid: 7 }, []],
  ["another record directory's device", { attached: [DEVICE] }, ['device', 'mount']],
  ['its own device and a guest', { attached: [GUEST, DEVICE], helperPid: 7 }, ['mount']],
  [
    'its outdated device and a guest',
    { attached: [GUEST, { ...DEVICE, standing: 'outdated' }], helperPid: 7 },
    ['device', 'mount'],
  ],
])('decides which maps are refused beside %s', (_, { hold, helperPid = null, ...fields }, refused) => {
  const volume = { ...fields, hold: { mode: null, holder: null, fenced: [], ...hold } } as unknown as AttachedVolume;
  expect(ALL.filter((purpose) => conflictingClients(volume, { node: 'n1', helperPid }, purpose).length > 0)).toEqual(
    refused,
  );
});

it("doubts even the writer's device, but only beside another client and under the rule", () => {
  const isDoubted = (attached: object[], mode: string | null = null) =>
    mayBeDisplaced({ attached, hold: { mode } } as AttachedVolume, { node: 'n1', helperPid: 7 });
  expect([isDoubted([DEVICE, GUEST]), isDoubted([GUEST])]).toEqual([true, true]);
  expect(isDoubted([DEVICE])).toBe(false);
  expect(isDoubted([{ ...DEVICE, standing: 'writer' }, GUEST])).toBe(true);
  expect(isDoubted([DEVICE, GUEST], 'shared')).toBe(false);
});
