# Gives Stint a module path of your own, so that a plugin or library can require it without replace lines.
#
# 1. Create an empty repository, and set fork to its address, as "Use your own Git host" in docs/installing.md describes.
# 2. In your imports, write that address in place of github.com/stint-go/stint.
# 3. In your module's directory, beside the clone, run: fork=github.com/team/stint sh ../stint/examples/install/rename.sh
# 4. Remove any replace lines for Stint from your go.mod.
#
# If you use an adapter, also pass it to the command that requires the copy, as in "$fork/adapter/ginlimit@$commit". To
# upgrade, update the clone and run the script again. Keep the old branches, because your earlier versions require them.
set -eu
: "${fork:?set it to the address of your repository}"
copy=$(mktemp -d)
git clone ../stint "$copy"
(cd "$copy" && git grep -lz github.com/stint-go/stint | xargs -0 sed -i.old "s,github.com/stint-go/stint,$fork,g")
git -C "$copy" commit -qam "Rename the module"
commit=$(git -C "$copy" rev-parse HEAD)
git -C "$copy" push "https://$fork" "HEAD:refs/heads/renamed-$commit"
go get "$fork@$commit"
go mod tidy
