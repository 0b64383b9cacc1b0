import { expect, it } from 'vitest';
import { cloneVolume } from '../../../src/integrations/csi/cloning.ts';
import { controllerService } from '../../../src/integrations/csi/controller.ts';

it('keeps the snapshot that identifies the source of a clone until the clone has its label', async () => {
  const operations: string[] = [];
  const api = async (operation: string) => {
    operations.push(operation);
    return { id: '2', labels: {} };
  };
  await cloneVolume(api as never, { id: '1' }, { name: 'copy', size: 512, account: undefined });
  expect(operations.slice(-3)).toEqual(['cloneSnapshot', 'labelVolume', 'removeVolume']);
});

it('hands out no volume for several readers before it has replayed the journal', async () => {
  const api = async (operation: string) => {
    if (operation === 'openVolume') throw new Error('the replay has failed');
    return { id: '1', clusterId: 'c'.repeat(32), kind: 'volume', labels: {}, hold: {} };
  };
  const volumeCapabilities = [{ mount: { fsType: 'ext4', mountFlags: [] }, accessMode: { mode: 3 } }];
  const request = { name: 'shared', volumeCapabilities, parameters: {}, mutableParameters: {}, capacityRange: null };
  const controller = controllerService(api as never, null as never, null as never);
  await expect(controller.CreateVolume(request as never)).rejects.toThrow('the replay has failed');
});

it.each([
  ['the default class for a clone of a snapshot in another one', { level: 8 }, { class: 'default' }],
  ['no class below its feature level', { level: 7 }, {}],
  ['no class from a node of version 0.7.0', {}, {}],
])('requests %s', async (_, identity, field) => {
  const clusterId = 'c'.repeat(32);
  const bodies: unknown[] = [];
  const api = async (operation: string, input: { body: unknown }) => {
    if (operation === 'identity') return { clusterId, ...identity };
    if (operation === 'cloneSnapshot') bodies.push(input.body);
    return { id: '1', kind: 'snapshot', size: 512, class: 'cold', labels: {} };
  };
  const request = {
    ...{ name: 'copy', parameters: {}, mutableParameters: {}, capacityRange: null },
    volumeCapabilities: [{ block: {}, mount: null, accessMode: { mode: 1 } }],
    volumeContentSource: { snapshot: { snapshotId: `${clusterId}-1` } },
  };
  await controllerService(api as never, null as never, null as never).CreateVolume(request as never);
  expect(bodies).toEqual([{ name: 'copy', size: 512, ...field }]);
});
