export function withPlainFields(path: string, source: string): string
