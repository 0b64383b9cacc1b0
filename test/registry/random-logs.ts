/** Random registry logs in which most commands succeed, although many depend on a chain of earlier ones. */
import fc from 'fast-check';
import { decodeCommand, decodeResult, encodeCommand } from '../../src/registry/codec.ts';
import { COMMANDS, type Command, levelOf } from '../../src/registry/commands.ts';
import { FIRST_LEVEL, versionOf } from '../../src/registry/levels.ts';
import { Registry } from '../../src/registry/registry.ts';
import type { Applied } from '../support/apply-logs.ts';
import { anyCommand, commandFor, type Intent, intents } from './arbitrary.ts';

type Type = Command['type'];

const ATTEMPTS = 16;
const HIDDEN_SNAPSHOT = ['stageVolume', 'acquire', 'reserveGeneration', 'snapshot'] as const;

/** The commands that prepare a command which has failed. Each one prefers the newest volume. */
const NEEDS: Partial<Record<Type, readonly Type[]>> = {
  acquire: ['create'],
  reserveGeneration: ['acquire'],
  cancelReservation: ['reserveGeneration'],
  snapshot: ['reserveGeneration'],
  snapshotGroup: ['reserveGeneration'],
  exportSnapshot: ['reserveGeneration'],
  clone: ['snapshot'],
  revert: ['snapshot'],
  redeem: ['invite'],
  revokeInvitation: ['invite'],
  forgetNodes: ['removeNode'],
  grant: ['acquire', 'lock', 'revoke'],
  openUploads: ['createTable', 'acquire'],
  cloneFile: ['openUploads'],
  cloneImage: ['openUploads'],
  cloneImageLabelled: ['openUploads'],
  keepSnapshot: ['openUploads', 'snapshot'],
  beginRun: ['createSchedule'],
  finishRun: ['beginRun'],
  scheduledSnapshot: ['beginRun', 'reserveGeneration'],
  scheduledGroup: ['beginRun', 'reserveGeneration'],
  pruneSnapshot: ['scheduledSnapshot'],
  pruneSnapshots: ['scheduledSnapshot'],
  restoreFromTrash: ['trash'],
  publishVolumes: ['stageVolume'],
  keepPublishedSnapshot: ['createToken', 'openUploads', 'snapshot'],
  revokeAccess: ['grantAccess'],
  removeUser: ['addUser'],
  changeCredentials: ['addUser'],
  cancelScrub: ['beginScrub'],
  finishScrub: ['beginScrub'],
  completeSiteRestore: ['beginSiteRestore'],
  confirmSiteRestore: ['completeSiteRestore'],
  noticePromotion: ['createSchedule'],
  acceptPromotions: ['noticePromotion'],
  confirmStandby: ['followStandby'],
  reportBacklog: ['followStandby'],
  markStandbySource: ['followStandby'],
  checkpointReplica: ['followStandby', ...HIDDEN_SNAPSHOT],
  recordReplica: ['followStandby', ...HIDDEN_SNAPSHOT],
  publishReplicas: ['recordReplica'],
  promoteReplica: ['publishReplicas', 'beginPromotion'],
};

/** Returns the commands of a level that never succeed at that level. The first byte of a result is its level. */
export function neverSucceeding(level: number, logs: readonly string[][], applied: readonly Applied[][]): Type[] {
  const missing = new Set(typesAt(level));
  if (level === FIRST_LEVEL) missing.delete('raiseLevel');
  for (const [at, log] of logs.entries()) {
    for (const [index, command] of log.entries()) {
      const { type } = decodeCommand(Buffer.from(command, 'base64'));
      const result = Buffer.from(applied[at]![index]!.result, 'base64');
      if (result[0] === level && 'ok' in decodeResult(type, result)) missing.delete(type);
    }
  }
  return [...missing];
}

/** Returns the commands that a cluster at this level accepts. */
const typesAt = (level: number) => (Object.keys(COMMANDS) as Type[]).filter((type) => COMMANDS[type].level <= level);

class LogBuilder {
  readonly registry = new Registry();
  /** The commands in Base64. */
  readonly log: string[] = [];
  /** The level of the release that must be able to decode the log. */
  private readonly release: number;

  constructor(release: number) {
    this.release = release;
    const node = { controlAddresses: [], dataAddresses: [], version: versionOf(release) };
    for (const name of 'ab') this.add({ type: 'startNode', name, peerId: `peer${name}`, ...node });
  }

  /** Returns true if the command has succeeded. A refusal changes nothing, so the log may omit it. */
  add(command: Command, keepsRefusal = true): boolean {
    if (levelOf(command) > this.release) return false;
    const bytes = encodeCommand(command);
    const isOk = 'ok' in decodeResult(command.type, this.registry.apply(bytes, this.log.length + 1, 1).result);
    if (isOk || keepsRefusal) this.log.push(Buffer.from(bytes).toString('base64'));
    return isOk;
  }

  raise(level: number): void {
    if (level > FIRST_LEVEL) this.add({ type: 'raiseLevel', level });
  }

  /** Adds the intent's command. After a refusal, it looks for a similar one that succeeds. */
  pursue(intent: Intent, keepsRefusal = true): void {
    if (this.add(this.commandFor(intent), keepsRefusal) || COMMANDS[intent.type].level > this.registry.level) return;
    if (this.addSimilar(intent)) return;
    for (const type of NEEDS[intent.type] ?? []) {
      const volume = Math.max(0, [...this.registry.records()].length - 1);
      this.pursue({ ...intent, type, volume }, false);
    }
    if (intent.type in NEEDS) this.addSimilar(intent);
  }

  private addSimilar(intent: Intent): boolean {
    for (let step = 0; step < ATTEMPTS; step++) {
      const [volume, node, name] = [intent.volume + Math.max(0, step - 5), step % 5, (intent.name + step) % 6];
      const similar = { ...intent, volume, node, name, flag: step % 2 === 0, epochError: 0, livenessError: 0 };
      if (this.add(this.commandFor(similar), false)) return true;
    }
    return false;
  }

  private commandFor(intent: Intent): Command {
    const command = commandFor(intent, this.registry);
    // An older node would block the raise.
    return 'version' in command ? { ...command, version: versionOf(this.release) } : command;
  }
}

/** Logs that start at the level `from`. After their first third, they raise it to `release`. */
export function randomLogs(release: number, from: number): fc.Arbitrary<string[]> {
  const types = fc.noBias(fc.array(fc.constantFrom(...typesAt(release)), { minLength: 80, maxLength: 80 }));
  return fc.tuple(intents, types, fc.array(anyCommand, { maxLength: 30 })).map(([meant, anyTypes, strange]) => {
    const builder = new LogBuilder(release);
    builder.raise(from);
    for (const [at, intent] of meant.entries()) {
      if (at === Math.floor(meant.length / 3)) builder.raise(release);
      // The weights of `intents` leave some commands out.
      const type = at % 2 === 0 ? intent.type : anyTypes[at]!;
      if (type !== 'raiseLevel') builder.pursue({ ...intent, type });
      if (strange[at] !== undefined && strange[at].type !== 'raiseLevel') builder.add(strange[at]);
    }
    return builder.log;
  });
}
