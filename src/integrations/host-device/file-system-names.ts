/** The file systems that a volume can be formatted and mounted with. */
export const FILE_SYSTEMS = ['ext4', 'xfs'] as const;
export type FileSystemName = (typeof FILE_SYSTEMS)[number];
