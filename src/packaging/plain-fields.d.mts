export function withPlainFields(path: string, source: string): string
export const plainFields: import('esbuild').Plugin
