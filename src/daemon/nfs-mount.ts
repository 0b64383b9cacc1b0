/** The NFS mount that holds a store, and the options that make it unsafe. */
import { stat } from 'node:fs/promises';
import { type Mount, mounts } from '../integrations/host-device/mounts.ts';

export const NFS_OPTIONS = 'hard,sync,noac,lookupcache=none';

export interface UnsafeOption {
  /** Completes "The mount ...". */
  readonly problem: string;
  readonly consequence: string;
  /** True if the option is harmless while only one host uses the store. */
  readonly isCache: boolean;
}

/** Resolves to null if the directory is on another file system. Rejects with system errors. */
export async function nfsMountOf(directory: string): Promise<Mount | null> {
  const { dev } = await stat(directory);
  const device = `${(dev >>> 8) & 0xfff}:${(dev & 0xff) | ((dev >>> 12) & 0xfff00)}`;
  return (await mounts()).find((mount) => mount.device === device && /^nfs4?$/.test(mount.fileSystem)) ?? null;
}

/** The kernel lists effective options: it omits defaults, and shows `noac` and `actimeo=0` as four timeouts of 0. */
export function unsafeOptions({ superOptions: options = [] }: Pick<Mount, 'superOptions'>): UnsafeOption[] {
  const found: UnsafeOption[] = [];
  const soft = options.find((option) => option === 'soft' || option === 'softerr');
  if (soft !== undefined)
    found.push({
      problem: `has \`${soft}\` instead of \`hard\``,
      consequence: 'A slow server causes I/O errors, and a write that has timed out can overwrite a later one.',
      isCache: false,
    });
  if (!options.includes('acregmax=0') || !options.includes('acdirmax=0'))
    found.push({
      problem: 'lacks `noac`',
      consequence: 'After a takeover, this host can read old data, file sizes and listings from its cache.',
      isCache: true,
    });
  if (!options.includes('lookupcache=none'))
    found.push({
      problem: 'lacks `lookupcache=none`',
      consequence: 'After a takeover, this host can miss a block that exists, or open one that has been replaced.',
      isCache: true,
    });
  if (options.includes('softreval') && soft === undefined)
    found.push({
      problem: 'has `softreval`',
      consequence: 'While the server is slow, this host uses old names and attributes from its cache.',
      isCache: true,
    });
  return found;
}
