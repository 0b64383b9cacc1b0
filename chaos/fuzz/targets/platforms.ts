/** What the integrations read: CSI parameters and ids, the configuration of other programs, and device records. */
import assert from 'node:assert/strict';
import { isValidLimit, type LimitName } from '../../../src/api/volumes/io-limits.ts';
import { ArchipelagoError, labelKeyProblem, labelValueProblem } from '../../../src/base/index.ts';
import { SERVICES } from '../../../src/integrations/csi/messages.ts';
import { parseParameters } from '../../../src/integrations/csi/parameters.ts';
import { clusterIn, numberIn } from '../../../src/integrations/csi/volume-ids.ts';
import { parseRecord, successorValues } from '../../../src/integrations/host-device/record.ts';
import { parseIni } from '../../../src/integrations/openstack/ini.ts';
import { isScannedByLvm, parseGuest, parseStorages } from '../../../src/setup/doctor/proxmox-config.ts';
import type { Mutator } from '../mutator.ts';

const missing = (what: string) => new ArchipelagoError('not-found', `there is no ${what}`);

const CLASS = {
  ...{ account: 'acme', labels: 'team=a; tier = b', origin: 'object:/acme/images/debian', originFormat: 'raw' },
  ...{ iops: '1,000 IOPS', bandwidth: '1.5 MiB/s', burst: '1m30s', 'csi.storage.k8s.io/pvc/name': 'data' },
};

export function fuzzCsi(mutator: Mutator): void {
  const damage = (sample: object, probability: number) => {
    const entries = mutator.list(Object.entries(sample), 0.2);
    return Object.fromEntries(entries.map(([key, text]) => [mutator.text(key, 0.01), mutator.text(text, probability)]));
  };
  const id = mutator.text(`${'c'.repeat(32)}-42`, 0.3);
  assert(numberIn(id) === null || `${clusterIn(id)}-${numberIn(id)}` === id);
  const { request } = SERVICES.Controller.CreateVolume;
  const sent = { parameters: damage(CLASS, 0.15), mutableParameters: damage({ iops: 'none', burst: '5' }, 0.15) };
  const { parameters, mutableParameters } = request.decode(request.encode(sent));
  const { limits, labels } = parseParameters(parameters, mutableParameters);
  for (const [name, value] of Object.entries(limits ?? {})) assert(isValidLimit(name as LimitName, value ?? 0));
  for (const [key, value] of Object.entries(labels))
    assert.equal(labelKeyProblem(key) ?? labelValueProblem(value), null);
}

const INI = `# cinder.conf
[DEFAULT]
enabled_backends = lvm,
  archipelago
[Archipelago]
volume_driver : "archipelago_openstack.cinder.Driver"
`;

export function fuzzIni(mutator: Mutator): void {
  const sections = parseIni(mutator.text(INI));
  for (const options of Object.values(sections))
    for (const value of Object.values(options)) assert.doesNotMatch(value, /\[object Object]/);
  if (sections['archipelago']?.['volume_driver'] === undefined) throw missing('driver');
}

const STORAGES = `dir: local
\tpath /var/lib/vz

archipelago: shared
\t# comment
\tnodes one,two
\tarchipelago-devices 1
\tarchipelago-socket /run/admin.sock
`;
const GUEST = `ostype: win11
machine: pc-q35-9.2+pve1
meta: creation-qemu=9.2.0,ctime=1
scsi0: shared:vm-100-disk-0,size=8G
ide2: local:iso/a.iso,media=cdrom
[snapshot]
virtio1: file=other:vm-100-disk-1
`;
const LVM_FILTER = 'global_filter=["r|/dev/zd.*|","a|^/dev/sd[a-z]+$|","r|/dev/nbd.*|"]';

export function fuzzProxmox(mutator: Mutator): void {
  isScannedByLvm(mutator.text(LVM_FILTER, 0.5), '/dev/nbd0');
  const { machine, storages } = parseGuest(mutator.text(GUEST, 0.5));
  assert(machine === null || machine >= 0);
  const ours = parseStorages(mutator.text(STORAGES, 0.5), 'one');
  if (!ours.some(({ id }) => storages.includes(id))) throw missing('disk on the storage');
}

const DEVICE_RECORD = `id 7\nname a%20disk\nreadOnly no\nopening 3\nclusterId c\ndriver nbd\ndevice /dev/nbd0
directory /run/devices\nexport device/id%3A7/3/c\nserver nbd.sock\nkeeper 100\nstarted 9\nboot b\n`;

export function fuzzDeviceRecord(mutator: Mutator): void {
  const record = parseRecord(mutator.text(DEVICE_RECORD), 'the record');
  assert([record.helperPid, record.opening ?? 0].every(Number.isSafeInteger));
  successorValues(record);
}
