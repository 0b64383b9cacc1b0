/** The loads of `bench/encryption.ts`. Their targets are ratios to a plain store. */
import { AGING, EACH_FLUSHED, FINAL_FLUSH, type FioLoad, io, MIB, type NamedLoad } from '../disks/loads.ts';

export interface ObjectLoad extends NamedLoad, Pick<FioLoad, 'fixture' | 'target'> {
  readonly method: 'PUT' | 'GET';
  readonly sizeBytes: number;
  readonly depth: number;
}

export type EncryptionLoad = (FioLoad | ObjectLoad) & { readonly isPortable?: true };

const DISK = { state: 'written', length: 'timed', peers: [], target: null } as const;
const FILE = { ...DISK, fixture: 'file', sizeBytes: 256 * MIB, pageCache: 'warm' } as const;
const CEPH = { ...DISK, fixture: 'ceph-uncached', sizeBytes: AGING.sizeBytes, target: 0.9 } as const;

const READ = { title: '4 KiB random read', fio: io('randread', '4k', 16) };
const LARGE_READ = { title: '1 MiB sequential read', fio: io('read', '1m', 8) };
const AGED_READ = { ...READ, title: `${READ.title}, aged`, state: 'aged' } as const;
const AGED_LARGE_READ = { ...LARGE_READ, title: `${LARGE_READ.title}, aged`, state: 'aged' } as const;
const WRITE = { title: '4 KiB random write', fio: [...io('randwrite', '4k', 16), FINAL_FLUSH] };
const LARGE_WRITE = { title: '1 MiB sequential write', fio: [...io('write', '1m', 8), FINAL_FLUSH] };
const FLUSH = { title: '4 KiB write + flush', fio: [...io('randwrite', '4k', 1), EACH_FLUSHED] };

const request = (method: ObjectLoad['method'], size: 'small' | 'large') =>
  size === 'small'
    ? { title: `Object ${method}, 4 KiB`, method, sizeBytes: 4096, depth: 16, target: null }
    : { title: `Object ${method}, 64 MiB`, method, sizeBytes: 64 * MIB, depth: 2, target: null };

/** Uploads come last, because they leave the most work for the disk. */
export const LOADS: readonly EncryptionLoad[] = [
  { ...FILE, ...READ, name: 'file/read', target: 0.8 },
  { ...FILE, ...AGED_READ, name: 'file/aged-read', target: 0.8 },
  { ...FILE, ...LARGE_READ, name: 'file/large-read', target: 0.6 },
  { ...FILE, ...AGED_LARGE_READ, name: 'file/aged-large-read', target: 0.6 },
  { ...FILE, ...WRITE, name: 'file/write' },
  { ...FILE, ...LARGE_WRITE, name: 'file/large-write' },
  { ...FILE, ...FLUSH, name: 'file/flush' },
  { ...request('GET', 'small'), fixture: 'file', name: 'file/get' },
  { ...request('GET', 'large'), fixture: 'file', name: 'file/large-get' },
  { ...request('PUT', 'small'), fixture: 'file', name: 'file/put' },
  { ...request('PUT', 'large'), fixture: 'file', name: 'file/large-put' },
  { ...CEPH, ...AGED_READ, name: 'ceph/aged-read' },
  { ...CEPH, ...LARGE_READ, name: 'ceph/large-read' },
  { ...CEPH, ...AGED_LARGE_READ, name: 'ceph/aged-large-read' },
  { ...CEPH, ...WRITE, name: 'ceph/write' },
  { ...CEPH, ...LARGE_WRITE, name: 'ceph/large-write' },
  { ...CEPH, ...FLUSH, name: 'ceph/flush' },
  { ...request('GET', 'large'), fixture: CEPH.fixture, name: 'ceph/large-get' },
  { ...request('PUT', 'large'), fixture: CEPH.fixture, name: 'ceph/large-put' },
  { ...CEPH, ...AGED_READ, name: 'cache/aged-read', fixture: 'disk-cache', diskCache: 'warm', target: 0.8 },
  { ...FILE, ...READ, name: 'portable/read', isPortable: true },
  { ...FILE, ...LARGE_READ, name: 'portable/large-read', isPortable: true },
];
