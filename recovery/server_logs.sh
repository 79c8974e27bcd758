# Saves the end of the newest server logs of the current directory: sh -c <this> pgherd LOG_DIRECTORY DESTINATION [FORMER]
# It prints the subdirectory of DESTINATION that has them. That is named after the last entry, so that repeated
# attempts do not displace the logs of earlier failures. The copies in FORMER move to DESTINATION.
# shellcheck shell=dash
set -e
umask 077
max_files=10 max_size=16M max_copies=3

if [ -d "${3-}" ] && [ "$3" != "$2" ]; then
	mkdir -p -- "$2"
	cp -R -- "$3/." "$2"
	find "$2" -exec sync -- {} +
	rm -rf -- "$3"
fi

files=$({
	[ ! -d "./$1" ] || find "./$1" -maxdepth 1 -type f ! -empty -printf '%T@ %p\n'
	find . -maxdepth 1 -type f ! -empty \( -name '*.log' -o -name logfile -o -name serverlog \) ! -name 'pgsql_tmp*' -printf '%T@ %p\n'
} | sort -rn | head -n $max_files)
[ -n "$files" ] || exit 0

copy=$2/$(date -u -d "@${files%%.*}" +%Y%m%dT%H%M%S)
mkdir -p -- "$copy"
printf '%s\n' "$files" | while read -r _ file; do
	tail -c $max_size -- "$file" >"$copy/${file##*/}"
done
sync -- "$copy"/* "$copy" "$2"
printf %s "$copy"

cd -- "$2"
find . -mindepth 1 -maxdepth 1 -type d -regex '\./[0-9]+T[0-9]+' ! -name "${copy##*/}" | sort -r | tail -n +$max_copies | xargs rm -rf --
