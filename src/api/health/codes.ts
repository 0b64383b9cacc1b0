/** The codes of health findings. A released code must keep its meaning, because mutes and alert rules refer to it. */

/** The most severe first. Critical means that data or a service is lost, or about to be. A note needs no action. */
export const SEVERITIES = ['critical', 'warning', 'note'] as const;
export type Severity = (typeof SEVERITIES)[number];

const code = (title: string, ...severities: [Severity, ...Severity[]]) => ({ title, severities });

/** Each code has a title and its possible severities, the usual one first. Causes precede their consequences. */
export const HEALTH_CODES = {
  'node-starting': code('This node is starting', 'critical'),
  'no-quorum': code('No quorum', 'critical'),
  'no-leader': code('No leader', 'critical'),
  'upgrade-blocked': code('A member is too old', 'critical'),
  'store-unresponsive': code('The store is unresponsive', 'critical'),
  'store-failing': code('The store is failing', 'critical'),
  'store-full': code('The store is full', 'critical'),
  'store-nearly-full': code('The store is nearly full', 'warning', 'critical'),
  'store-space-unknown': code('Free space is unknown', 'note'),
  'osd-down': code('OSD down', 'warning'),
  'data-damaged': code('Data is damaged', 'critical'),
  'writes-lost': code('Writes were lost', 'critical'),
  'node-down': code('Node down', 'warning'),
  'link-down': code('Link down', 'warning', 'critical'),
  'link-flapping': code('Link flapping', 'warning'),
  'clock-skew': code('Clock skew', 'warning'),
  'log-disk-failing': code('Raft log disk failing', 'warning', 'critical'),
  'disk-cache-failing': code('Disk cache failing', 'warning'),
  'store-key-unusable': code('Store key unusable', 'critical'),
  'key-slot-damaged': code('Key slot damaged', 'warning'),
  'data-process-failing': code('Data process failing', 'critical'),
  'front-failing': code('Front failing', 'critical'),
  'node-no-lease': code('Node without a lease', 'warning'),
  'devices-waiting': code('Mapped devices are waiting', 'critical'),
  'io-errors': code('Clients get I/O errors', 'critical'),
  'attach-failing': code('Clients cannot attach', 'critical'),
  'writer-refused': code('A writer was refused', 'warning'),
  'client-limit': code('Client limit reached', 'warning'),
  'object-index-failing': code('The object index is failing', 'critical'),
  'gateway-failing': code('Object gateway failing', 'warning', 'critical'),
  'gateway-not-ready': code('Object gateway not ready', 'warning', 'critical'),
  'gateway-errors': code('Object requests fail', 'warning', 'critical'),
  'files-page-failing': code('Files page failing', 'warning'),
  'sign-on-failing': code('Single sign-on failing', 'warning'),
  'keystone-failing': code('Keystone failing', 'warning'),
  'certificate-expired': code('Certificate expired', 'critical'),
  'certificate-unusable': code('Certificate unusable', 'warning', 'critical'),
  'certificate-expiring': code('Certificate expiring', 'warning'),
  'restore-unconfirmed': code('A site restore is not confirmed', 'warning'),
  'recovery-unfinished': code('The recovery is not finished', 'warning'),
  'volumes-doubtful': code('Doubtful volumes', 'warning'),
  'replaced-volume-in-use': code('Replaced volume in use', 'warning'),
  'schedule-superseded': code('Another cluster has taken over', 'critical'),
  'standby-failing': code('Standby failing', 'warning'),
  'standby-lagging': code('Standby lagging', 'warning'),
  'standby-unencrypted': code('The standby is not encrypted', 'warning'),
  'standby-name-conflict': code('Name conflict at the standby', 'warning'),
  'promotion-unfinished': code('The promotion is not finished', 'warning'),
  'schedule-failing': code('Schedule failing', 'warning'),
  'schedule-overdue': code('Schedule overdue', 'critical'),
  'schedule-slow': code('Slow backup', 'warning'),
  'schedule-empty': code('Schedule without volumes', 'warning'),
  'schedule-paused': code('Schedule paused', 'warning'),
  'schedule-not-pruning': code('Schedule not pruning', 'note'),
  'backup-waiting': code('Backup target unavailable', 'warning'),
  'backup-damaged': code('Backup damaged', 'warning'),
  'backup-versions-kept': code('Bucket keeps pruned backups', 'warning'),
  'gc-failing': code('Garbage collection is failing', 'warning'),
  'gc-disabled': code('Garbage collection is disabled', 'note', 'warning'),
  'scrub-stalled': code('The scrub is stalled', 'warning'),
  'index-maintenance-failing': code('Object index maintenance is failing', 'warning'),
  'registry-backup-stale': code('The registry backup is stale', 'warning'),
  'worker-failing': code('Leader worker failing', 'warning'),
  'worker-stalled': code('Leader worker stalled', 'warning'),
  'single-voter': code('Only one voter', 'warning'),
  'zone-majority': code('One zone holds the majority', 'warning'),
  'versions-mixed': code('Mixed versions', 'warning'),
  'upgrade-unfinished': code('The upgrade is not finished', 'warning'),
  'front-outdated': code('Front outdated', 'warning'),
  'node-maintenance': code('Node in maintenance', 'note'),
  'node-drained': code('Node drained', 'note'),
  'check-failed': code('Not checked', 'warning'),
};

export type HealthCode = keyof typeof HEALTH_CODES;

export function isHealthCode(text: string): text is HealthCode {
  return Object.hasOwn(HEALTH_CODES, text);
}
