/** Parses the parts of Proxmox VE's storage.cfg, VM configurations and LVM filter that `doctor` needs. */
import { setFlagsFromString } from 'node:v8';
import { ArchipelagoError } from '../../base/index.ts';

/** From this machine version on, Proxmox passes the plugin's options to QEMU, and with them `reconnect-delay`. */
export const RECONNECTING_MACHINE = 10;

export interface Storage {
  readonly id: string;
  /** False if the storage is disabled, or limited to other hosts. */
  readonly isEnabled: boolean;
  readonly usesDevices: boolean;
}

export interface Guest {
  /** The storages of the disks that QEMU opens. A template has none, because it never runs. */
  readonly storages: readonly string[];
  /** The major machine version, or null for the newest one of the host's QEMU. */
  readonly machine: number | null;
}

/** Returns the storages of our type. `hostName` is Proxmox's name for this host. */
export function parseStorages(text: string, hostName: string): Storage[] {
  const lines = plainLines(text).replace(/^[ \t]*#.*\n?/gm, '');
  const sections = lines.matchAll(/^archipelago:[ \t]*(\S+)[ \t]*((?:\n[ \t].*)*)/gm);
  return Array.from(sections, ([, id, body]) => {
    const options = settingsOf(body!, /^[ \t]+(\S+)(.*)$/gm);
    // A flag without a value is on.
    const isOn = (key: string, fallback: '0' | '1') => /^(1|on|yes|true|)$/i.test(options.get(key) ?? fallback);
    const isForHost = (options.get('nodes') ?? hostName).split(/[,;\s]+/).includes(hostName);
    return {
      id: id!,
      isEnabled: isForHost && !isOn('disable', '0'),
      usesDevices: isOn('archipelago-devices', '1'),
    };
  });
}

export function parseGuest(text: string): Guest {
  // Snapshots and pending changes follow in sections.
  const settings = settingsOf(plainLines(text).split(/^\[/m)[0]!, /^(\w+):(.*)$/gm);
  const storages = [...settings]
    .filter(([key, value]) => /^(ide|sata|scsi|virtio|efidisk)\d+$/.test(key) && !/\bmedia=cdrom\b/.test(value))
    .flatMap(([, value]) => /(?:^|,)(?:file=|volume=)?([\w.-]+):/.exec(value)?.[1] ?? []);
  return { storages: settings.get('template') === '1' ? [] : storages, machine: machineOf(settings) };
}

/** The first rule that matches decides, such as "r|/dev/zd.*|". A rule can have other delimiters. */
export function isScannedByLvm(filter: string, device: string): boolean {
  const rules = Array.from(filter.matchAll(/"([ar])[^"]([^"]*)[^"]"/g));
  return rules.find(([, , pattern]) => matchesRule(pattern!, device))?.[1] !== 'r';
}

/** Like LVM, V8's linear engine needs no backtracking. */
function matchesRule(pattern: string, device: string): boolean {
  setFlagsFromString('--enable-experimental-regexp-engine');
  try {
    return new RegExp(fromLvmDialect(pattern), 'l').test(device);
  } catch (cause) {
    throw new ArchipelagoError('invalid-argument', `cannot evaluate '${pattern}' in LVM's global_filter`, { cause });
  }
}

/** `lvmconfig` doubles each backslash. LVM has no counts such as `{3}`, and no classes such as `\d`. */
function fromLvmDialect(pattern: string): string {
  const translate = (token: string) => (/\\[^\Wnrt]/.test(token) ? token[1]! : `\\${token.at(-1)}`);
  return pattern.replaceAll('\\\\', '\\').replace(/\\.|[{}]/g, translate);
}

function machineOf(settings: ReadonlyMap<string, string>): number | null {
  const pinned = /-(\d+)\.\d/.exec(settings.get('machine') ?? '')?.[1];
  if (pinned !== undefined) return Number(pinned);
  if (!settings.get('ostype')?.startsWith('w')) return null;
  // Proxmox gives Windows the version of its creation, or 5.1 if that is unknown.
  return Number(/\bcreation-qemu=(\d+)/.exec(settings.get('meta') ?? '')?.[1] ?? 5);
}

const plainLines = (text: string) => text.replace(/^\ufeff/, '').replaceAll('\r\n', '\n');

function settingsOf(text: string, pattern: RegExp): Map<string, string> {
  return new Map(Array.from(text.matchAll(pattern), ([, key, value]) => [key!, value!.trim()]));
}
