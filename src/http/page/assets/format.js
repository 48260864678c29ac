/**
 * Human-readable formatting of numbers and times.
 */
export const NONE = '–'

export const number = (value) => value.toLocaleString('en')
export const counted = (count, singular, plural = `${singular}s`) =>
  `${number(count)} ${count === 1 ? singular : plural}`
export const percent = (part, whole) => `${Math.round((100 * part) / whole)} %`
export const rounded = (value) => number(Number(value.toPrecision(2)))
export const milliseconds = (ms) => `${rounded(ms)} ms`
export const sentence = (text) => (text.endsWith('.') ? text : `${text}.`)
/** An empty host means the host that served the page. */
export const hostnameOf = (host) => (host.includes(':') ? `[${host}]` : host || location.hostname)

export function bytes(count) {
  const units = ['B', 'KB', 'MB', 'GB', 'TB']
  const power = Math.max(
    0,
    units.findLastIndex((_, i) => count >= 1024 ** i),
  )
  return `${Number((count / 1024 ** power).toPrecision(3))} ${units[power]}`
}

export function duration(seconds) {
  const units = Object.entries({ days: 86_400, hours: 3600, min: 60 })
  const [unit, size] = units.find(([, size]) => seconds >= 2 * size) ?? ['s', 1]
  return `${Math.round(seconds / size)} ${unit}`
}

/** Includes the date unless it is today. */
export function time(atMs) {
  const date = new Date(atMs)
  const isToday = date.toDateString() === new Date().toDateString()
  const day = isToday ? '' : `${date.toLocaleDateString('en', { month: 'short', day: 'numeric' })}, `
  return day + date.toLocaleTimeString('en-GB')
}
