/** Mistakes in the product's source. The sequences must catch each, or a run without violations would prove nothing. */
import type { Violation } from './steps.ts';

interface Mistake {
  readonly name: string;
  readonly property: Violation['property'];
  /** The first seed that the search tries. */
  readonly seed: number;
  readonly file: string;
  readonly from: string;
  readonly to: string;
}

export const MISTAKES: readonly Mistake[] = [
  {
    name: 'copy-exposes-hidden-file',
    property: 'reader',
    seed: 0,
    file: 'src/objects/readers/arrivals.ts',
    from: 'return isHidden(access) ? [{ access }] : [];',
    to: 'return [];',
  },
  {
    name: 'share-outlives-its-folder',
    property: 'reader',
    seed: 0,
    file: 'src/objects/index/sharing/emptied-folders.ts',
    from: 'if (endsShare(path)) endShare(step, clock, key);',
    to: '',
  },
  {
    name: 'restore-ignores-new-readers',
    property: 'reader',
    seed: 23,
    file: 'src/objects/index/trash/restored-access.ts',
    from: 'if (exposedBy !== null && !terms.mayExpose) return { exposedBy };',
    to: '',
  },
  {
    name: 'new-user-inherits-acls',
    property: 'reader',
    seed: 4,
    file: 'src/services/accounts/shares.ts',
    from: 'if (!keepsRules) await this.revokeRules(account, user);',
    to: '',
  },
  {
    name: 'hiding-spares-inner-shares',
    property: 'revocation',
    seed: 7,
    file: 'src/objects/sharing/revocation.ts',
    from: 'hides ? pathsAbove(target.name) : [target.name]',
    to: '[target.name]',
  },
  {
    name: 'move-replaces-unnamed-file',
    property: 'destruction',
    seed: 12,
    file: 'src/object-client/objects/replacements.ts',
    from: '|| !isMove || isNamed)',
    to: '|| isMove || isNamed)',
  },
  {
    name: 'trash-shows-as-versioning',
    property: 'trash',
    seed: 0,
    file: 'src/objects/trash/versioning-status.ts',
    from: "record.headers[REQUESTED_HEADER] === 'true'",
    to: 'true',
  },
  {
    name: 'trash-stays-at-old-folder',
    property: 'trash',
    seed: 33,
    file: 'src/objects/index/trash/relocations.ts',
    from: 'const moves = targets.map(',
    to: 'const moves = targets.slice(1).map(',
  },
  {
    name: 'answer-includes-members',
    property: 'answer',
    seed: 2,
    file: 'src/objects/readers/reader-list.ts',
    from: "hasAdminShares ? 'admins' : 'account'",
    to: "'account'",
  },
  {
    name: 'answer-omits-object-acl',
    property: 'answer',
    seed: 0,
    file: 'src/objects/readers/reader-list.ts',
    from: 'isPublic: attributes?.isPublic === true',
    to: 'isPublic: false',
  },
  {
    name: 'revocation-opens-folder',
    property: 'reader',
    seed: 1,
    file: 'src/objects/sharing/revocation.ts',
    from: 'return isHiding(before) ? before : [NO_GRANT];',
    to: 'return grants;',
  },
  {
    name: 'answer-omits-folder-links',
    property: 'answer',
    seed: 0,
    file: 'src/objects/readers/reader-list.ts',
    from: ', ...linkedFoldersOf(name, find)]',
    to: ']',
  },
  {
    name: 'segments-skip-the-trash',
    property: 'trash',
    seed: 63,
    file: 'src/objects/index/trash/retentions.ts',
    from: 'if (keptMs(step, place) >= wantedMs) return;',
    to: 'return;',
  },
];
