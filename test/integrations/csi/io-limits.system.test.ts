/** The I/O limits of a VolumeAttributesClass, over gRPC, against a real daemon. */
import { status } from '@grpc/grpc-js';
import { describe, expect, it } from 'vitest';
import { block, fails, MIB, range, serveReplaced, shareDriver } from './driver.ts';

type Texts = Record<string, string>;

const csi = shareDriver();
const GOLD = { iops: '500', bandwidth: '20M', burst: '30s' };
const GOLD_LIMITS = { iops: 500, bandwidth: 20 * MIB, burstSeconds: 30 };
const INVALID: [string, Texts, string][] = [
  ['an unknown parameter', { iops: '7', iosp: '7' }, 'unknown parameter iosp'],
  ['a parameter of a StorageClass', { iops: '7', account: 'other' }, 'unknown parameter account'],
  ['a file system', { iops: '7', 'csi.storage.k8s.io/fstype': 'xfs' }, 'unknown parameter csi.storage.k8s.io/fstype'],
  ['a bandwidth without its unit', { iops: '7', bandwidth: '100' }, "bandwidth '100'"],
  ['a burst without a limit', { iops: '0', bandwidth: '0', burst: '5s' }, 'burst'],
];

async function create(name: string, parameters: Texts, mutableParameters: Texts = {}, sourceId?: string) {
  const volumeContentSource = sourceId ? { snapshot: null, volume: { volumeId: sourceId } } : null;
  const request = { name, parameters, mutableParameters, volumeContentSource, capacityRange: range(MIB) };
  return (await csi.controller.CreateVolume({ ...request, volumeCapabilities: [block()] })).volume!.volumeId;
}
const modify = (volumeId: string, mutableParameters: Texts) =>
  csi.controller.ControllerModifyVolume({ volumeId, mutableParameters });
const limitsOf = async (volumeId: string) => (await csi.info(volumeId)).limits ?? null;

it.each<[string, Texts, Texts, object | null]>([
  ['sets all limits', {}, GOLD, GOLD_LIMITS],
  ['overrides only the limits that it has', GOLD, { iops: '9' }, { ...GOLD_LIMITS, iops: 9 }],
  ['removes one limit', GOLD, { bandwidth: '0' }, { ...GOLD_LIMITS, bandwidth: 0 }],
  ['removes the burst with the last limit', GOLD, { iops: '0', bandwidth: '0' }, null],
  ['adds a burst', { iops: '9' }, { burst: '5s' }, { iops: 9, bandwidth: 0, burstSeconds: 5 }],
])('a class %s, for a new claim as for a bound one', async (name, parameters, attributes, limits) => {
  const bound = await create(`bound ${name}`, parameters);
  for (let attempt = 0; attempt < 2; attempt++) {
    await modify(bound, attributes);
    expect(await limitsOf(bound)).toEqual(limits);
    expect(await limitsOf(await create(`new ${name}`, parameters, attributes))).toEqual(limits);
  }
});

it.each(INVALID)('a class with %s creates and changes nothing', async (name, attributes, details) => {
  await fails(create('refused', GOLD, attributes), status.INVALID_ARGUMENT, details);
  await expect(csi.api('volumeInfo', { name: 'refused' })).rejects.toMatchObject({ code: 'not-found' });
  const volumeId = await create(name, GOLD);
  await fails(modify(volumeId, attributes), status.INVALID_ARGUMENT, details);
  expect(await limitsOf(volumeId)).toEqual(GOLD_LIMITS);
});

describe('a modification', () => {
  it('applies to a published volume, and survives an expansion and a late CreateVolume', async () => {
    const volumeId = await create('published', {}, { iops: '9' });
    await csi.controller.ControllerPublishVolume({ volumeId, nodeId: 'n1', volumeCapability: block() });
    await modify(volumeId, { ...GOLD, 'csi.storage.k8s.io/pvc/name': 'data' });
    await create('published', {}, { iops: '9' });
    await csi.controller.ControllerExpandVolume({ volumeId, capacityRange: range(2 * MIB) });
    expect(await limitsOf(volumeId)).toEqual(GOLD_LIMITS);
  });

  it('does not pass to a clone', async () => {
    const source = await create('source', {});
    await modify(source, GOLD);
    expect(await limitsOf(await create('plain clone', {}, {}, source))).toBeNull();
    expect(await limitsOf(await create('slow clone', {}, { iops: '9' }, source))).toMatchObject({ iops: 9 });
  });

  it('needs a limit, and a current volume of this cluster', async () => {
    const volumeId = await create('outdated', {});
    await fails(modify('', GOLD), status.INVALID_ARGUMENT, 'lacks volumeId');
    await fails(modify(volumeId, {}), status.INVALID_ARGUMENT, 'lacks an I/O limit');
    const foreignId = volumeId.replace(csi.clusterId, 'f'.repeat(32));
    await fails(modify(foreignId, GOLD), status.FAILED_PRECONDITION, 'another cluster');
    const { controller } = await serveReplaced(csi.api);
    await fails(
      controller.ControllerModifyVolume({ volumeId, mutableParameters: GOLD }),
      status.FAILED_PRECONDITION,
      'outdated data',
    );
    expect(await limitsOf(volumeId)).toBeNull();
    await csi.controller.DeleteVolume({ volumeId });
    await fails(modify(volumeId, GOLD), status.NOT_FOUND);
  });
});

it('a validation confirms only valid attributes', async () => {
  const request = { volumeId: await create('validated', {}), volumeCapabilities: [block()] };
  const validate = (mutableParameters: Texts) =>
    csi.controller.ValidateVolumeCapabilities({ ...request, mutableParameters });
  expect((await validate(GOLD)).confirmed?.mutableParameters).toEqual(GOLD);
  await fails(validate({ iosp: '7' }), status.INVALID_ARGUMENT, 'unknown parameter');
});
